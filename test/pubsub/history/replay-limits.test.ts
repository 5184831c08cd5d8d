import t from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import { topic, typed, type EngineLog, type WebsockOptions } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import {
  join, readNumbers, send, startRooms, type RoomMessage, type Said
} from '../../helpers/pubsub/kept-rooms.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** Together these exceed the kernel's buffers for a client that does not read. */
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
  const broadcastMany = async (): Promise<void> => {
    for (let n = 1; n <= MANY; n++) {
      await server.app.websock.broadcast(large, { event: 'said', n, text: TEXT })
    }
  }
  return { ...server, broadcastMany, buffered: () => Math.max(...sizes.map((size) => size())) }
}

void t.test('a slow client receives every message, with bounded buffering', async (t) => {
  const server = await startLarge(t, MANY)
  const [slow, fast] = [await join(t, server, '/large'), await join(t, server, '/large')]
  slow.socket.pause()
  await server.broadcastMany()
  const all = Array.from({ length: MANY }, (_, n) => n + 1)
  t.strictSame(await readNumbers(fast, MANY), all)
  t.ok(server.buffered() < 65_536 + 2 * TEXT.length, `${server.buffered()} bytes are buffered`)
  // A replay of the whole history applies backpressure as well.
  const replay = await join(t, server, `/large?since=${fast.joined.position}`)
  replay.socket.pause()
  slow.socket.resume()
  t.strictSame(await readNumbers(slow, MANY), all)
  t.ok(server.buffered() < 65_536 + 2 * TEXT.length, `${server.buffered()} bytes are buffered`)
  replay.socket.resume()
  t.strictSame(await readNumbers(replay, MANY), all)
})

void t.test('a long replay yields the event loop', async (t) => {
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
  await server.broadcastMany()
  for (const { socket } of clients) socket.resume()
  const closed = await Promise.race(clients.map((client) => client.closed.then(() => client)))
  t.strictSame(await closed.closed, { code: 1012, reason: 'messages missed' })
  const last = JSON.parse(String(closed.received.at(-1))) as RoomMessage
  t.equal(last.n, closed.received.length - 1, 'everything up to the last one has arrived')
  t.equal((await join(t, server, `/large?since=${last.position}`)).joined.recovered, false)
  const other = clients.find((client) => client !== closed)
  other?.send({})
  await until(() => other?.received.at(-1) === '{"event":"pong"}', 'the other is still open')
})

void t.test('above maxKeptBytes, the oldest messages of all topics are evicted', async (t) => {
  const server = await startRooms(t, { maxKeptBytes: 20_000 })
  const [first] = await server.emit('old', 1)
  await server.emit('old', 2)
  for (let n = 1; n <= 100; n++) await server.emit(`new ${n % 10}`, n)
  const { topics, messages, bytes } = server.app.websock.stats().kept
  t.ok(bytes <= 20_000 && bytes > 15_000, `${bytes} bytes`)
  t.ok(topics === 10 && messages > 20, `${messages} messages in ${topics} topics`)
  t.equal((await join(t, server, `/rooms/old?since=${first}`)).joined.recovered, false)
  t.strictSame(await readNumbers(await join(t, server, '/rooms/new 0?last=1'), 1), [100])
})

// Clients that return after a deploy share one queue of reads, and each has a deadline.

const CLIENTS = 10
const MESSAGES = 800
/** A page of 100 such messages is more than the 4 MiB that are cached for other clients. */
const MISSED_TEXT = 'x'.repeat(42_000)
const MS_PER_PAGE = 200

void t.test('the history is not read once for each client that is far behind', async (t) => {
  const news = topic<{ Message: object }>('news', { keep: { messages: 5_000, ms: 600_000 } })
  const network = new MemoryNetwork({ log: true })
  const writer = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  await writer.app.websock.engineReady()
  const since = await writer.app.websock.broadcast(news, {})
  for (let n = 0; n < MESSAGES; n++) await writer.app.websock.broadcast(news, { text: MISSED_TEXT })

  // Time passes only while the broker sends pages.
  let pages = 0
  const startedAt = performance.now()
  t.capture(performance, 'now', () => startedAt + pages * MS_PER_PAGE)
  const engine = network.createEngine()
  const log = engine.log as EngineLog
  const read = log.read.bind(log)
  log.read = async (...args) => {
    const page = await read(...args)
    if (page.entries.length > 1) pages++
    return page
  }
  const reader = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        async handleIn (_message, _state, ws) {
          const { recovered } = await ws.follow(news, since)
          ws.unsubscribe(news)
          return ws.push(recovered)
        }
      }
    })
  }, { websock: { engine } })
  await reader.app.websock.engineReady()

  const clients = await Promise.all(
    Array.from({ length: CLIENTS }, () => connect(t, reader.url('/')))
  )
  const answers = await Promise.all(clients.map((client) => client.ask('{}')))
  t.strictSame(answers, Array(CLIENTS).fill('true'))
  t.ok(pages <= 2 * CLIENTS, `${pages} pages were read`)
})
