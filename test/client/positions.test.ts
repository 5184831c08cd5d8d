import t from 'tap'
import { topic, typed } from '../../src/index.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startServer } from '../helpers/server.ts'
import { connect, defer, startScripted, until, type Message } from './helpers.ts'

void t.test('the url function gets the newest position of each kept topic', async (t) => {
  const first = [
    { position: 'lobby_.1' }, { at: 'lobby_.x' }, { position: 'hall-9.17' },
    { position: 'lobby_.2' }, {}, null, 'lobby_.3', { position: { x: 1 } }, { position: 'e4' },
    { position: ['lobby_', 3] }, { position: 1.5 }, { position: 'lobby_.3~lobby_.4' },
    { position: `lobby_.${'1'.repeat(58)}` },
    // Ids that begin with a number rise, so the last one is of an older message.
    { position: 'room_1.9-z' }, { position: 'room_1.20-a' }, { position: 'room_1.10-b' }
  ]
  const many = Array.from({ length: 150 }, (_, n) => ({ position: `${100_000 + n}.${n}` }))
  const server = await startScripted(t, ({ socket, index }) => {
    for (const message of [first, many][index] ?? []) socket.send(JSON.stringify(message))
    if (index < 2) socket.close(1012)
  })
  const positions: unknown[] = []
  const client = connect(t, ({ position }) => { positions.push(position); return server.url })
  await until(client, 'waiting')
  await until(client, 'open')
  await until(client, 'waiting')
  await until(client, 'open')
  t.strictSame(positions, [
    '', 'hall-9.17~lobby_.2~room_1.20-a', many.slice(50).map(({ position }) => position).join('~')
  ])
})

void t.test('a client that is cut again and again misses nothing of its topics', async (t) => {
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
  const heard: Record<string, unknown[]> = { lobby: [], hall: [] }
  const client = connect(t, ({ position = '' }) =>
    `ws://127.0.0.1:${proxy.port}/?since=${position}`, { ping: true })
  const last = defer<void>('last message')
  for (const name of ['lobby', 'hall']) {
    client.on(name, ({ n }) => {
      heard[name]?.push(n)
      if (heard['lobby']?.length === 200 && heard['hall']?.length === 200) last.resolve()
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
  t.strictSame(heard, { lobby: all, hall: all })
})
