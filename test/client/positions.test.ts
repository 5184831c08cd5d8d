import t, { type Test } from 'tap'
import { topic, typed } from '../../src/index.ts'
import { connect, defer, until, type Message } from '../helpers/client/connect.ts'
import { simulate } from '../helpers/client/simulation.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startServer } from '../helpers/server.ts'

/** Returns the `position` that the `url` function gets after these messages. */
async function positionAfter (t: Test, messages: readonly unknown[]): Promise<unknown> {
  const sim = await simulate(t)
  for (const message of messages) sim.socket.push(message)
  await sim.reconnect()
  return sim.positions.at(-1)
}

void t.test('passes the latest position of each kept topic to the url function', async (t) => {
  const messages = ['lobby_.1', 'hall-9.17', 'lobby_.2'].map((position) => ({ position }))
  t.equal(await positionAfter(t, messages), 'hall-9.17~lobby_.2')
})

void t.test('ignores values that are not positions', async (t) => {
  const values = [
    { x: 1 }, 'e4', ['lobby_', 3], 1.5, 'lobby_.3~lobby_.4', `lobby_.${'1'.repeat(58)}`
  ]
  const messages = [{}, null, 'lobby_.3', { at: 'lobby_.x' }]
  t.equal(await positionAfter(t, [...messages, ...values.map((position) => ({ position }))]), '')
})

void t.test('does not go back when an older message is sent again', async (t) => {
  const messages = ['room_1.9-z', 'room_1.20-a', 'room_1.10-b'].map((position) => ({ position }))
  t.equal(await positionAfter(t, messages), 'room_1.20-a')
})

void t.test('keeps the positions of the 100 most recently active topics', async (t) => {
  const positions = Array.from({ length: 150 }, (_, n) => `${100_000 + n}.${n}`)
  const messages = positions.map((position) => ({ position }))
  t.equal(await positionAfter(t, messages), positions.slice(50).join('~'))
})

void t.test('receives each message of two topics once across repeated disconnects', async (t) => {
  const topics = ['lobby', 'hall'].map((name) =>
    topic<{ Message: Message }>(name, { keep: { messages: 1000, ms: 60_000 } }))
  const { app, port } = await startServer(t, (app) => {
    app.get<{ Querystring: { since?: string }, Send: Message }>('/', {
      schema: { websocket: { send: typed<Message>() } },
      websocketHandler: {
        async init ({ query: { since } }, ws) {
          for (const topic of topics) await ws.follow(topic, since, { last: 1000 })
        }
      }
    })
  })
  const proxy = await startProxy(t, port)
  const received: Record<string, unknown[]> = { lobby: [], hall: [] }
  const client = connect(t, ({ position = '' }) =>
    `ws://127.0.0.1:${proxy.port}/?since=${position}`, { ping: true })
  const last = defer<void>('last message')
  for (const name of ['lobby', 'hall']) {
    client.on(name, ({ n }) => {
      received[name]?.push(n)
      if (received['lobby']?.length === 200 && received['hall']?.length === 200) last.resolve()
    })
  }
  for (let n = 0; n < 200; n++) {
    for (const topic of topics) void app.websock.broadcast(topic, { event: topic.name, n })
    if (n % 20 === 10) {
      await until(client, 'open')
      proxy.cut()
    }
    await new Promise(setImmediate)
  }
  await last.promise
  const all = Array.from({ length: 200 }, (_, n) => n)
  t.strictSame(received, { lobby: all, hall: all })
})
