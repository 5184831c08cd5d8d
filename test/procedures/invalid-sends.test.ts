import { EventEmitter } from 'node:events'
import t from 'tap'
import { z } from 'zod'
import { brief, connectPeer, messagesOf, procedure, start } from '../helpers/procedures/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

type Send = (message: unknown) => void

const message = z.number()
const SKIPPED = 'a message of `call.send` cannot be sent, and is skipped'

/** Code that does not belong to the join, although the join has started it. */
const OUTSIDE: Record<string, (send: () => void) => void> = {
  'a timer': (send) => { setTimeout(send, 1) },
  'a promise that nobody awaits': (send) => { void turns().then(send) }
}

for (const [name, schedule] of Object.entries(OUTSIDE)) {
  for (const when of ['before', 'after']) {
    void t.test(`${name} skips an invalid message ${when} the result`, async (t) => {
      const sent = gate()
      const clock = procedure.join({
        message,
        handler (_input, { send }) {
          schedule(() => {
            sendAll(send)
            sent.open()
          })
          return when === 'before' ? sent.opened : undefined
        }
      })
      const { peer, logs } = await start(t, { clock }, { zod: true })
      peer.join('clock', 1)
      await sent.opened
      t.strictSame(await peer.rest(), ['1 ok', 'to 1: 1', 'to 1: 3'])
      t.strictSame(messagesOf(logs), [SKIPPED])
      t.match(logs[0], { level: 50, procedure: 'clock', err: { code: 'FST_WEBSOCK_UNSENDABLE' } })
    })
  }
}

void t.test('an invalid message does not fail the call that has emitted it', async (t) => {
  const sensor = new EventEmitter()
  const loaded = gate()
  const room = procedure.join({
    message,
    async handler (_input, { send, ref }) {
      await turns()
      sensor.emit('reading', null)
      if (ref !== 'first') return
      sensor.on('reading', send)
      await loaded.opened
    }
  })
  const report = procedure.mutation({ handler: () => sensor.emit('reading', null) })
  const { peer, server } = await start(t, { room, report }, { zod: true })
  const other = await connectPeer(t, server)
  peer.join('room', 'first')
  await until(() => sensor.listenerCount('reading') === 1)
  t.equal((await other.ask('report')).result, true)
  t.equal(brief(await other.enter('room', 'second')), 'second ok', 'nor another join')
  loaded.open()
  t.equal(brief(await peer.next()), 'first ok')
})

const INSIDE: Record<string, (send: () => void) => unknown> = {
  synchronously: (send) => send(),
  'after an await': (send) => turns().then(send),
  'in an async function that it only starts': (send) => {
    void (async () => send())()
  }
}

function sendAll (send: Send): void {
  for (const value of [1, null, 'two', 3]) send(value)
}

for (const [name, run] of Object.entries(INSIDE)) {
  void t.test(`the handler skips an invalid message ${name}`, async (t) => {
    const room = procedure.join({ message, handler: (_, { send }) => run(() => sendAll(send)) })
    const { peer, logs } = await start(t, { room }, { zod: true })
    t.equal(brief(await peer.enter('room', 1)), '1 ok')
    t.strictSame(await peer.rest(), ['to 1: 1', 'to 1: 3'])
    t.strictSame(messagesOf(logs), [SKIPPED])
  })

  void t.test(`a listener skips an invalid message ${name}`, async (t) => {
    const room = procedure.join({
      message,
      handler: (_, { subscribe, send }) =>
        subscribe('room', { handleInfo: () => run(() => sendAll(send)) })
    })
    const { peer, logs, websock } = await start(t, { room }, { zod: true })
    await peer.enter('room', 1)
    void websock.publish('room', {})
    await until(() => logs.length > 0)
    t.strictSame(await peer.rest(), ['to 1: 1', 'to 1: 3'])
    t.strictSame(messagesOf(logs), [SKIPPED])
  })
}

void t.test('many joins and connections with invalid messages cause one log entry', async (t) => {
  const room = procedure.join({ message, handler: (_, { send }) => sendAll(send) })
  const { server, logs } = await start(t, { room }, { zod: true })
  for (let connections = 0; connections < 3; connections++) {
    const peer = await connectPeer(t, server)
    for (let ref = 1; ref <= 3; ref++) {
      peer.join('room', ref)
      t.strictSame(await peer.rest(), [`${ref} ok`, `to ${ref}: 1`, `to ${ref}: 3`])
    }
  }
  t.strictSame(messagesOf(logs), [SKIPPED])
})
