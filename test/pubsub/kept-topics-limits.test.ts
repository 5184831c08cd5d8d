import t from 'tap'
import { topic, typed, type WebsockOptions } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { hear, join, room, send, startRooms, type Heard, type Said } from '../helpers/kept-rooms.ts'
import { startServer, type Teardown } from '../helpers/server.ts'

/** More than sockets hold for a client that does not read. */
const MANY = 200
const TEXT = 'x'.repeat(100_000)

/** Clients of `/large` follow a topic that keeps the newest `messages`. */
async function startLarge (t: Teardown, messages: number, websock: WebsockOptions = {}) {
  const large = topic<{ Message: Said }>('large', { keep: { messages, ms: 60_000 } })
  const sizes: Array<() => number> = []
  const server = await startRooms(t, { maxBufferedBytes: 65_536, ...websock }, (app) => {
    app.get('/large', {
      schema: {
        querystring: typed<{ since?: string }>(), websocket: { receive: typed<unknown>(), send }
      },
      websocketHandler: {
        async init ({ query }, ws) {
          sizes.push(() => ws.bufferedBytes)
          return ws.push({ event: 'joined', ...await ws.follow(large, query.since) })
        },
        handleIn: (_message, _state, ws) => ws.push({ event: 'pong' })
      }
    })
  })
  const sayMany = async (): Promise<void> => {
    for (let n = 1; n <= MANY; n++) {
      await server.app.websock.broadcast(large, { event: 'said', n, text: TEXT })
    }
  }
  return { ...server, sayMany, buffered: () => Math.max(...sizes.map((size) => size())) }
}

void t.test('a slow client gets everything, and little waits for it', async (t) => {
  const server = await startLarge(t, MANY)
  const [slow, fast] = [await join(t, server, '/large'), await join(t, server, '/large')]
  slow.socket.pause()
  await server.sayMany()
  const all = Array.from({ length: MANY }, (_, n) => n + 1)
  t.strictSame(await hear(fast, MANY), all)
  t.ok(server.buffered() < 65_536 + 2 * TEXT.length, `${server.buffered()} bytes wait`)
  // A replay of everything, from the beginning, waits for its client as well.
  const replay = await join(t, server, `/large?since=${fast.joined.position}`)
  replay.socket.pause()
  slow.socket.resume()
  t.strictSame(await hear(slow, MANY), all)
  t.ok(server.buffered() < 65_536 + 2 * TEXT.length, `${server.buffered()} bytes wait`)
  replay.socket.resume()
  t.strictSame(await hear(replay, MANY), all)
})

void t.test('a long replay leaves the event loop to others', async (t) => {
  const long = topic<{ Message: { n: number } }>('long', { keep: { messages: 20_000, ms: 60_000 } })
  let sentInOneTurn = Infinity
  const { app, url } = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { send: typed<object>() } },
    websocketHandler: {
      async init (_args, ws) {
        const joined = await ws.follow(long, '', { last: 20_000 })
        setImmediate(() => { sentInOneTurn = app.websock.stats().routes['/']?.messagesSent ?? 0 })
        return ws.push(joined)
      }
    }
  }))
  for (let n = 0; n < 20_000; n++) void app.websock.broadcast(long, { n })
  const client = await connect(t, url('/'))
  await client.next()
  for (let n = 0; n < 20_000; n++) {
    const message = JSON.parse(String(await client.next())) as { n: number }
    if (message.n !== n) return t.equal(message.n, n)
  }
  t.ok(sentInOneTurn < 20_000, `${sentInOneTurn} messages in one turn`)
})

void t.test('clients whose next message is gone are closed with 1012, in batches', async (t) => {
  const drain = { batchSize: 1, batchIntervalMs: 3_600_000, timeoutMs: 1 }
  const server = await startLarge(t, 10, { drain })
  const clients = [await join(t, server, '/large'), await join(t, server, '/large')]
  for (const { socket } of clients) socket.pause()
  await server.sayMany()
  for (const { socket } of clients) socket.resume()
  const closed = await Promise.race(clients.map((client) => client.closed.then(() => client)))
  t.strictSame(await closed.closed, { code: 1012, reason: 'messages missed' })
  const last = JSON.parse(String(closed.received.at(-1))) as Heard
  t.equal(last.n, closed.received.length - 1, 'everything up to the last one has arrived')
  t.equal((await join(t, server, `/large?since=${last.position}`)).joined.recovered, false)
  const other = clients.find((client) => client !== closed)
  other?.send({})
  while ((await other?.nextJson<{ event: string }>())?.event !== 'pong');
})

void t.test('maxKeptBytes bounds the memory of all topics; the oldest go first', async (t) => {
  const server = await startRooms(t, { maxKeptBytes: 20_000 })
  const [first] = await server.say('old', 1)
  await server.say('old', 2)
  for (let n = 1; n <= 100; n++) await server.say(`new ${n % 10}`, n)
  const { topics, messages, bytes } = server.app.websock.stats().kept
  t.ok(bytes <= 20_000 && bytes > 15_000, `${bytes} bytes`)
  t.ok(topics === 10 && messages > 20, `${messages} messages in ${topics} topics`)
  t.equal((await join(t, server, `/rooms/old?since=${first}`)).joined.recovered, false)
  t.strictSame(await hear(await join(t, server, '/rooms/new 0?last=1'), 1), [100])
})

void t.test('what a kept topic cannot do is a coded error', async (t) => {
  const errors: unknown[] = []
  const server = await startRooms(t, {}, (app) => {
    app.get('/wrong', {
      schema: { websocket: { send } },
      websocketHandler: {
        async init (_args, ws) {
          const any = ws as never as Record<string, (...args: unknown[]) => unknown>
          const { broadcast, publish, subscribe, track, follow } = any
          for (const call of [
            () => subscribe?.(room('a')), () => publish?.(room('a'), 1),
            () => track?.(room('a'), 'x'), () => broadcast?.(room('a'), { n: 1 }),
            () => follow?.('room a'), () => follow?.(undefined),
            () => follow?.(topic('plain')), () => follow?.(room('a'), '', { last: -1 }),
            () => follow?.(topic('x', { keep: { messages: 0, ms: 1 } })),
            () => follow?.(topic('x', { keep: { messages: 1 } as never }))
          ]) try { await call() } catch (error) { errors.push(error) }
        }
      }
    })
    app.get('/raw', {
      websocketHandler: { init: async (_args, ws) => { await ws.follow(room('a') as never) } }
    })
  })
  await connect(t, server.url('/wrong'))
  t.strictSame(errors.map((error) => (error as { code?: string }).code), [
    ...Array<string>(7).fill('FST_WEBSOCK_KEPT_TOPIC'),
    ...Array<string>(3).fill('FST_WEBSOCK_INVALID_OPTION')
  ])
  t.equal((await (await connect(t, server.url('/raw'))).closed).code, 1011)
  t.match(server.logs[0], { err: { code: 'FST_WEBSOCK_KEPT_TOPIC', message: /a `send` schema/ } })

  const { websock } = server.app
  const said = { event: 'said', n: 1 } as const
  const anyTopic = room('a') as never
  for (const [code, call] of [
    ['KEPT_TOPIC', () => websock.subscribe(anyTopic, {})],
    ['KEPT_TOPIC', () => websock.publish(anyTopic, 1)],
    ['KEPT_TOPIC', () => websock.track(anyTopic, 'x')],
    ['KEPT_TOPIC', () => websock.broadcast(anyTopic, said, { except: 'x' })],
    ['UNSENDABLE', () => websock.broadcast(room('a'), { ...said, position: 'mine' } as Said)],
    ['UNSENDABLE', () => websock.broadcast(anyTopic, 'text')],
    ['UNSENDABLE', () => websock.broadcast(anyTopic, [said])],
    ['UNSENDABLE', () => websock.broadcast(anyTopic, { toJSON: () => 'text' })],
    ['UNSENDABLE', () => websock.broadcast(anyTopic, { n: 1n })]
  ] as const) t.throws(call, { code: `FST_WEBSOCK_${code}` })
  // An app may create a topic that it does not use, and pass on options of its own.
  t.ok(topic('unused', { keep: { messages: 0, ms: NaN } }))
  t.ok(await websock.broadcast(room('a'), said, { trace: 'x' } as never))
})
