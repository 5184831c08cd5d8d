// Detecting dead connections, without ending healthy ones.
import t from 'tap'
import { typed, type BinaryCodec } from '../../../src/index.ts'
import { connect as connectRaw } from '../../helpers/client.ts'
import { connect, until } from '../../helpers/client/connect.ts'
import {
  RECONNECT_MS, replace, simulate, type Simulation
} from '../../helpers/client/simulation.ts'
import { startRoute, startServer } from '../../helpers/server.ts'

/** The time that the client allows for reading a pong after its timeout. */
const GRACE_MS = 100
/** A ping is one byte, whose assumed upload time rounds up to this. */
const UPLOAD_MS = 1
/** The default `intervalMs` and `timeoutMs` together. */
const DETECTION_MS = 29_000

function reasonOf ({ client }: Simulation): string | undefined {
  const state = client.getSnapshot()
  return 'reason' in state ? state.reason : undefined
}

void t.test('every kind of route answers a ping without calling the handler', async (t) => {
  const fail = (): void => { t.fail('the handler was called') }
  const handler: object = { handleIn: fail, handleInvalid: fail, guard: fail, handleControl: fail }
  const codec: BinaryCodec = { opcode: 'binary', encode: () => new Uint8Array(), decode: () => {} }
  const { app, url } = await startServer(t, (app) => {
    app.get('/bare', { websocketHandler: {} })
    app.get('/raw', { websocketHandler: handler })
    app.get('/schemas', { schema: { websocket: { receive: typed() } }, websocketHandler: handler })
    app.get('/binary', { websocketOptions: { codec }, websocketHandler: handler })
  })
  for (const path of ['/bare', '/raw', '/schemas', '/binary']) {
    const client = await connectRaw(t, url(path))
    for (let n = 0; n < 3; n++) client.send('\x80')
    for (let n = 0; n < 3; n++) t.equal(await client.next(), '\x80', path)
  }
  t.equal(app.websock.stats().routes['/raw']?.messagesReceived, 0)
})

void t.test('pings do not prevent the idle timeout of the server', async (t) => {
  const { url } = await startRoute(t, {}, { idleTimeoutMs: 200 })
  const client = connect(t, url('/'), { ping: { intervalMs: 20 } })
  t.match(await until(client, 'waiting'), { code: 1000, reason: 'idle' })
})

void t.test('does not deliver a pong as a message', async (t) => {
  const received: unknown[] = []
  const record = (value: unknown): void => { received.push(value) }
  const sim = await simulate(t, { ping: true, onMessage: record, onError: record })
  sim.socket.pong()
  await sim.settle()
  t.strictSame(received, [])
})

void t.test('pings after 10 s of silence, and reconnects 19 s later without a pong', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(10_000)
  t.equal(sim.socket.pings, 1)
  await sim.clock.advance(19_000)
  t.equal(sim.status, 'open')
  await sim.clock.advance(GRACE_MS)
  t.equal(reasonOf(sim), 'no answer')
})

void t.test('sends its own ping message after 30 s, and waits 10 s', async (t) => {
  const sim = await simulate(t, { ping: { message: () => ({ event: 'ping' }) } })
  await sim.clock.advance(40_000)
  t.strictSame([sim.status, sim.socket.sent], ['open', [{ event: 'ping' }]])
  await sim.clock.advance(GRACE_MS)
  t.equal(reasonOf(sim), 'no answer')
})

void t.test('does not ping while messages arrive', async (t) => {
  const sim = await simulate(t, { ping: true })
  for (let seconds = 0; seconds < 60; seconds += 2) {
    sim.socket.push({})
    await sim.clock.advance(2000)
  }
  t.equal(sim.socket.pings, 0)
})

void t.test('accepts a pong that is read just after the timeout', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(DETECTION_MS + GRACE_MS / 2)
  sim.socket.pong()
  await sim.clock.advance(1000)
  t.strictSame([sim.status, sim.sockets.length], ['open', 1])
})

void t.test('pings again when the timer of the timeout was late', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(10_000)
  sim.clock.skip(22_000)
  await sim.clock.advance(1000)
  t.strictSame([sim.status, sim.socket.pings], ['open', 2])
})

void t.test('doubles the timeout after a missing pong, for a slow download', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(DETECTION_MS + GRACE_MS + RECONNECT_MS)
  await sim.clock.advance(10_000 + 2 * 19_000)
  t.strictSame([sim.status, sim.sockets.length], ['open', 2])
  await sim.clock.advance(GRACE_MS + UPLOAD_MS)
  t.equal(reasonOf(sim), 'no answer')
})

void t.test('restores the timeout with the next pong, also on a busy connection', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(DETECTION_MS + GRACE_MS + RECONNECT_MS)
  await sim.clock.advance(9000)
  sim.socket.push({})
  await sim.clock.advance(1000)
  t.equal(sim.socket.pings, 1, 'the message has not postponed the ping')

  sim.socket.pong()
  await sim.clock.advance(DETECTION_MS + GRACE_MS)
  t.equal(reasonOf(sim), 'no answer')
})

void t.test('without receipts, allows 50 s per MB, and 160 s for earlier messages', async (t) => {
  const sim = await simulate(t, { ping: true })
  const text = 'x'.repeat(2_000_000 - '""'.length)
  for (let count = 0; count < 12; count++) sim.client.send(text)
  await sim.clock.advance(160_000 + 100_000 + 19_000)
  t.equal(sim.status, 'open')
  await sim.clock.advance(GRACE_MS + UPLOAD_MS)
  t.equal(reasonOf(sim), 'no answer')
})

void t.test('wake pings an open connection, once for many calls', async (t) => {
  const sim = await simulate(t, { ping: true })
  for (let calls = 0; calls < 100; calls++) sim.client.wake()
  t.equal(sim.socket.pings, 1)
})

for (const ping of [true, false]) {
  void t.test(`replaces the connection after the computer slept, with ping: ${ping}`, async (t) => {
    const sim = await simulate(t, { ping })
    sim.clock.sleep(160_000)
    sim.client.wake()
    t.equal(reasonOf(sim), 'asleep')
  })
}

// Safari delays the timers of a hidden page by minutes, although both clocks keep running.
const THROTTLED_PAGES = [
  { title: 'keeps the connection when it can ping', ping: true, status: 'open' },
  { title: 'keeps the connection when messages arrive', receives: true, status: 'open' },
  { title: 'keeps the connection of a hidden page', hidden: true, status: 'open' },
  { title: 'reconnects when nothing explains the delay', status: 'waiting' }
]

for (const { title, ping = false, receives, hidden = false, status } of THROTTLED_PAGES) {
  void t.test(`with timers that are minutes late, ${title}`, async (t) => {
    replace(t, globalThis, 'document', { hidden })
    const sim = await simulate(t, { ping })
    sim.clock.skip(80_000)
    if (receives) sim.socket.push({})
    sim.clock.skip(80_000)
    await sim.settle()
    t.equal(sim.status, status)
  })
}
