import { EventEmitter } from 'node:events'
import t from 'tap'
import { z } from 'zod'
import { gate, turns, until } from '../helpers/until.ts'
import { brief, connectPeer, messagesOf, procedure, start } from './server.ts'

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
            for (const value of [1, null, 'two', 3]) send(value)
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

async function sendLater (send: Send, depth: number): Promise<void> {
  await turns()
  if (depth === 0) send(null)
  else await sendLater(send, depth - 1)
}

const INSIDE: Record<string, (send: Send) => unknown> = {
  synchronously: (send) => send(null),
  'after an await': (send) => sendLater(send, 0),
  'in a deeply nested function': (send) => sendLater(send, 20),
  'in a promise chain': (send) => Promise.all([turns().then(() => send(null)), turns()])
}

for (const [name, sendInvalid] of Object.entries(INSIDE)) {
  void t.test(`an invalid message throws in the handler ${name}`, async (t) => {
    const room = procedure.use(turns).join({ message, handler: (_, { send }) => sendInvalid(send) })
    const { peer, logs } = await start(t, { room }, { zod: true })
    t.equal(brief(await peer.enter('room', 1)), '1 500')
    t.strictSame(messagesOf(logs), ['a websocket callback failed'])
  })

  void t.test(`an invalid message throws in a listener ${name}`, async (t) => {
    const room = procedure.join({
      message,
      handler: (_, call) => call.subscribe('room', { handleInfo: () => sendInvalid(call.send) })
    })
    const { peer, logs, websock } = await start(t, { room }, { zod: true })
    await peer.enter('room', 1)
    void websock.publish('room', {})
    await until(() => logs.length > 0)
    t.strictSame(messagesOf(logs), ['a listener of a topic failed'])
  })
}

void t.test('an invalid message rejects an async function that is only started', async (t) => {
  let started: Promise<unknown> | undefined
  const room = procedure.join({
    message,
    handler (_input, { send }) {
      started = t.rejects((async () => send(null))(), { code: 'FST_WEBSOCK_UNSENDABLE' })
    }
  })
  const { peer, logs } = await start(t, { room }, { zod: true })
  t.equal(brief(await peer.enter('room', 1)), '1 ok')
  await started
  t.strictSame(logs, [])
})

void t.test('an invalid message is skipped in a promise with a second listener', async (t) => {
  const room = procedure.join({
    message,
    async handler (_input, { send }) {
      const sending = sendLater(send, 0)
      sending.catch(t.error)
      await sending
    }
  })
  const { peer, logs } = await start(t, { room }, { zod: true })
  t.equal(brief(await peer.enter('room', 1)), '1 ok')
  t.strictSame(messagesOf(logs), [SKIPPED])
})

void t.test('an invalid message throws in the handler however stacks are formatted', async (t) => {
  const { prepareStackTrace } = Error
  t.teardown(() => { Error.prepareStackTrace = prepareStackTrace })
  const room = procedure.join({ message, handler: (_, { send }) => sendLater(send, 0) })
  const { peer } = await start(t, { room }, { zod: true })
  const format = (error: Error): string => error.message
  Error.prepareStackTrace = format
  t.equal(brief(await peer.enter('room', 1)), '1 500')
  t.equal(Error.prepareStackTrace, format)
})
