import t from 'tap'
import { createHook } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Mailbox, type MailboxItem } from '../../../src/server/connection/mailbox/mailbox.ts'
import { EventLoop } from '../../../src/server/scheduling/event-loop.ts'
import { connect } from '../../helpers/client.ts'
import { disableTurns } from '../../helpers/one-turn.ts'
import { openRaw, text, wire } from '../../helpers/raw.ts'
import { startRoute } from '../../helpers/server.ts'

// Ordering and limits are checked against a model in mailbox-and-lifecycle.test.ts.

void t.test('frames of one read are handled in one tick, without a promise', async (t) => {
  disableTurns(t)
  const frames = 1000
  let [promises, seen] = [0, 0]
  let ticked = false
  const hook = createHook({ init: (_id, type) => { if (type === 'PROMISE') promises++ } })
  const server = await startRoute(t, {
    init: (_args, ws) => ws.ok(0),
    handleIn: (_message, state, ws) => {
      if (++seen === 1) {
        hook.enable()
        process.nextTick(() => { ticked = true })
      }
      if (seen < frames) return ws.ok(state + 1)
      hook.disable()
      return ws.push(JSON.stringify({ promises, ticked, state }))
    }
  })
  const client = await openRaw(t, server.port)
  client.write(Buffer.concat(Array.from({ length: frames }, () => text('x'))))
  await client.until(() => client.frames().length === 1)
  const expected = { promises: 0, ticked: false, state: frames - 1 }
  t.strictSame(wire(client), [`text ${JSON.stringify(expected)}`])
})

void t.test('a connection that posts endless infos to itself does not block others', async (t) => {
  let rounds = 0
  const server = await startRoute(t, {
    init: ({ query }, ws) => {
      if ('busy' in (query as object)) ws.post('again')
      return ws.push('ready')
    },
    handleInfo: (_info, _state, ws) => { rounds++; ws.post('again') },
    handleIn: (message, _state, ws) => message.data === 'stop' ? ws.stop() : ws.push(message)
  })
  const [busy, other] = [await connect(t, server.url('/?busy')), await connect(t, server.url('/'))]
  t.strictSame([await busy.next(), await other.next()], ['ready', 'ready'])
  for (let i = 0; i < 20; i++) t.equal(await other.ask(`${i}`), `${i}`)
  t.ok(rounds > 20)
  busy.send('stop')
  t.strictSame(await busy.closed, { code: 1000, reason: '' }, 'its own frames are handled too')
})

interface Numbered extends MailboxItem { readonly n: number }

/** A mailbox for a million items. */
function build (deliver: (item: Numbered) => boolean) {
  return new Mailbox<Numbered>({
    limits: { maxMailboxLength: 2e6, maxMailboxBytes: 1e6, maxMailboxInfos: 1e6 },
    io: { loop: new EventLoop() },
    enter: (call, self, arg) => call.call(self, arg),
    deliver,
    holdReading: () => {},
    mailboxIsLong: () => {}
  })
}

// This test would time out if the cost per item grew with the length of the queue.
void t.test('a million items are delivered in order, frames and infos', async (t) => {
  for (const kind of ['frames', 'infos']) {
    const seen = { last: -1, ordered: true }
    const mailbox = build(({ n }) => {
      seen.ordered &&= n === seen.last + 1
      seen.last = n
      return kind === 'infos' || n !== 0
    })
    for (let n = 0; n < 1_000_000; n++) {
      if (kind === 'frames') mailbox.post({ n, bytes: 0 })
      else mailbox.offer({ n })
    }
    t.ok(mailbox.length >= 999_999)
    if (kind === 'frames') mailbox.next()
    else await turn()
    t.strictSame([seen, mailbox.length], [{ last: 999_999, ordered: true }, 0], kind)
  }
})

void t.test('a handled item can be garbage collected while others are queued', async (t) => {
  setFlagsFromString('--expose-gc')
  const gc = runInNewContext('gc') as () => void
  const mailbox = build(() => false)
  const items = Array.from({ length: 10 }, (_, n) => {
    const item = { n, bytes: 1 }
    mailbox.post(item)
    return new WeakRef(item)
  })
  for (let handled = 0; handled < 5; handled++) mailbox.next()
  await turn()
  gc()
  const isKept = items.map((ref) => ref.deref() !== undefined)
  t.notOk(isKept.slice(0, 5).includes(true), 'the handled ones are gone')
  t.notOk(isKept.slice(6).includes(false), 'the waiting ones are kept')
})
