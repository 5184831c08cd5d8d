import t from 'tap'
import { topic, typed, type Websock } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { room, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { startUntyped } from '../../helpers/server.ts'

// These calls are compile errors too, so they are made without types.
const kept: any = room('a')
const SAID = { event: 'said', n: 1 } as const

type Call<Target> = readonly [title: string, code: string, call: (target: Target) => unknown]

const CONNECTION_CALLS: ReadonlyArray<Call<any>> = [
  ['subscribe to a kept topic', 'KEPT_TOPIC', (ws) => ws.subscribe(kept)],
  ['publish to a kept topic', 'KEPT_TOPIC', (ws) => ws.publish(kept, 1)],
  ['track on a kept topic', 'KEPT_TOPIC', (ws) => ws.track(kept, 'ann')],
  ['broadcast to the others on a kept topic', 'KEPT_TOPIC', (ws) => ws.broadcast(kept, SAID)],
  ['follow a name', 'KEPT_TOPIC', (ws) => ws.follow('room a')],
  ['follow undefined', 'KEPT_TOPIC', (ws) => ws.follow(undefined)],
  ['follow a plain topic', 'KEPT_TOPIC', (ws) => ws.follow(topic('plain'))],
  ['follow with a negative `last`', 'INVALID_OPTION', (ws) => ws.follow(kept, '', { last: -1 })],
  ['follow with keep.messages 0', 'INVALID_OPTION', (ws) =>
    ws.follow(topic('x', { keep: { messages: 0, ms: 1 } }))],
  ['follow without keep.ms', 'INVALID_OPTION', (ws) =>
    ws.follow(topic('x', { keep: { messages: 1 } as never }))]
]

const APP_CALLS: ReadonlyArray<Call<Websock>> = [
  ['subscribe to a kept topic', 'KEPT_TOPIC', (websock) => websock.subscribe(kept, {})],
  ['publish to a kept topic', 'KEPT_TOPIC', (websock) => websock.publish(kept, 1)],
  ['track on a kept topic', 'KEPT_TOPIC', (websock) => websock.track(kept, 'ann')],
  ['pass `except`', 'KEPT_TOPIC', (websock) => websock.broadcast(kept, SAID, { except: 'x' })],
  ['set the position', 'UNSENDABLE', (websock) => websock.broadcast(kept, { position: 'mine' })],
  ['broadcast a string', 'UNSENDABLE', (websock) => websock.broadcast(kept, 'text')],
  ['broadcast an array', 'UNSENDABLE', (websock) => websock.broadcast(kept, [SAID])],
  ['broadcast an object whose JSON is a string', 'UNSENDABLE', (websock) =>
    websock.broadcast(kept, { toJSON: () => 'text' })],
  ['broadcast a bigint', 'UNSENDABLE', (websock) => websock.broadcast(kept, { n: 1n })]
]

void t.test('invalid calls of a connection throw coded errors', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketHandler: {
      init (_args, ws) {
        for (const [title, code, call] of CONNECTION_CALLS) {
          t.throws(() => call(ws), { code: `FST_WEBSOCK_${code}` }, title)
        }
        return ws.push({ done: true })
      }
    }
  })
  await (await connect(t, server.url('/'))).next()
})

void t.test('invalid calls of app.websock throw coded errors', async (t) => {
  const { app } = await startRooms(t)
  for (const [title, code, call] of APP_CALLS) {
    t.throws(() => call(app.websock), { code: `FST_WEBSOCK_${code}` }, title)
  }
})

void t.test('following on a route without a send schema closes with 1011', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: { init: async (_args, ws) => { await ws.follow(kept) } }
  })
  t.equal((await (await connect(t, server.url('/'))).closed).code, 1011)
  t.match(server.logs[0], { err: { code: 'FST_WEBSOCK_KEPT_TOPIC', message: /a `send` schema/ } })
})

void t.test('an invalid keep does not throw until the topic is used', async (t) => {
  t.doesNotThrow(() => topic('unused', { keep: { messages: 0, ms: NaN } }))
})

void t.test('broadcast ignores options that it does not know', async (t) => {
  const { app } = await startRooms(t)
  t.type(await app.websock.broadcast(room('a'), SAID, { trace: 'x' } as never), 'string')
})
