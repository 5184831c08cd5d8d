// The message of a ClientError names its cause, and gives only advice that can help.
import t from 'tap'
import { WebSocket } from 'ws'
import {
  createApi, readStream, type ClientError, type ConnectionEnd
} from '../../src/client/index.ts'
import { connect, until } from '../helpers/client/connect.ts'
import { RECONNECT_MS, simulate, Simulation, track } from '../helpers/client/simulation.ts'
import { startServer } from '../helpers/server.ts'
import { watchCards } from './calls/procedure-simulation.ts'

void t.test('a request that was never sent says that the client is not connected', async (t) => {
  const sim = new Simulation(t, { giveUp: {} })
  sim.isReachable = false
  const request = track(sim.client.request({}))
  await sim.clock.advance(10_100)
  t.equal(
    request.error.message, 'timeout: not sent within timeoutMs: not connected (close code 1006)'
  )
})

void t.test('what the url function threw is the cause of the error', async (t) => {
  const cause = new Error('Failed to fetch')
  const client = connect(t, () => { throw cause }, { giveUp: { attempts: 1 } })
  const error = await client.request({ event: 'ask' }).catch((error: unknown) => error)
  t.match(error, { code: 'closed', message: /gave up after 1 attempts: failed/ })
  t.equal((error as ClientError).cause, cause)
})

void t.test('a request that times out behind a backlog says so', async (t) => {
  const sim = new Simulation(t)
  for (let n = 0; n < 200; n++) sim.client.send({ n })
  const request = track(sim.client.request({}, { timeoutMs: 1000 }))
  await sim.clock.advance(1100)
  t.match(request.error, { code: 'timeout', sent: false, message: /earlier messages were still/ })
  t.match(request.error.message, 'raise queue.messagesPerSecond')
})

void t.test('only a slow server leads to the advice to raise timeoutMs', async (t) => {
  const sim = await simulate(t)
  const interrupted = track(sim.client.request({}, { retry: true, timeoutMs: 1000 }))
  await sim.reconnect(1011, 'crashed')
  const slow = track(sim.client.request({}, { timeoutMs: 1000 }))
  await sim.clock.advance(1100)
  t.equal(
    interrupted.error.message,
    'timeout: no response within timeoutMs: the connection closed (close code 1011, crashed)'
  )
  t.match(slow.error.message, /raise timeoutMs/)
})

void t.test('a retried request that times out offline names the close that hit it', async (t) => {
  const sim = await simulate(t)
  const request = track(sim.client.request({}, { retry: true, timeoutMs: 1000 }))
  sim.isReachable = false
  await sim.reconnect(1012, 'restart')
  await sim.clock.advance(1100)
  t.match(request.error.message, /\(close code 1012, restart\), and the client is not connected$/)
})

for (const [code, reason, suggestsRetry] of [
  [1012, 'restart', true], [4401, 'unauthorized', false], [1007, 'not JSON', false]
] as const) {
  void t.test(`a request that is lost with ${code} names the close`, async (t) => {
    const sim = await simulate(t)
    const request = track(sim.client.request({}))
    track(sim.client.request({}))
    await sim.reconnect(code, reason)
    t.match(request.error, { code: 'lost', message: `(close code ${code}, ${reason})` })
    t.equal(request.error.message.includes('retry'), suggestsRetry)
  })
}

void t.test('a lost call suggests retry, but a lost stream has no such option', async (t) => {
  const sim = await simulate(t)
  const api: any = createApi(sim.client as never)
  const call = track(api.save({}))
  const stream = track(readStream(api.tokens, {}).next())
  await sim.reconnect(1012)
  t.match(call.error.message, /\(close code 1012\); set retry/)
  t.match(stream.error.message, /\(close code 1012\)$/)
})

void t.test('requests and joins of a closed client say why it was closed', async (t) => {
  const sim = await simulate(t)
  const errors: Error[] = []
  const collect = (error: Error): void => { errors.push(error) }
  sim.client.request({}, { retry: true }).catch(collect)
  watchCards(sim.client, undefined, { onError: collect })
  await sim.reconnect(4401, 'unauthorized')
  await sim.client.request({}).catch(collect)

  const cause = 'the client is closed (close code 4401, unauthorized)'
  t.strictSame(
    errors.map(({ message }) => message),
    [`closed: ${cause}`, `closed: ${cause}`, `refused: ${cause}`]
  )
})

void t.test('a full queue says that the client is not connected', async (t) => {
  const sim = await simulate(t, { queue: { maxMessages: 1 } })
  sim.socket.drop(1012)
  sim.client.send({})
  await t.rejects(
    sim.client.request({}),
    { code: 'refused', message: /not connected \(close code 1012\), and the queue is full/ }
  )
})

void t.test('the status of a rejected upgrade reaches the state and the errors', async (t) => {
  const { url } = await startServer(t, (app) => { app.get('/ws', { websocketHandler: {} }) })
  const ends: ConnectionEnd[] = []
  const client = connect(t, url('/wrong'), {
    WebSocket, giveUp: {}, shouldReconnect: (end) => ends.push(end) > 0
  })
  t.match(await until(client, 'waiting'), { code: 1006, reason: 'failed', httpStatus: 404 })
  t.strictSame(ends[0], { code: 1006, reason: 'failed', httpStatus: 404 })
  await t.rejects(client.request({ event: 'say' }, { timeoutMs: 1 }), {
    code: 'timeout', sent: false, message: /not connected .* HTTP status 404/
  })
})

void t.test('the errors of a client that has given up name the status', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.addHook('onRequest', (_request, reply) => reply.code(401).send())
    app.get('/', { websocketHandler: {} })
  })
  const client = connect(t, url('/'), {
    WebSocket, giveUp: ({ attempts, httpStatus }) => attempts === 2 && httpStatus === 401
  })
  const joining = new Promise((_resolve, reject) => {
    watchCards(client, undefined, { onError: reject })
  })
  const expected = { code: 'closed', message: /gave up after 2 attempts.* HTTP status 401/ }
  await Promise.all([
    t.rejects(joining, expected),
    t.rejects(client.request({ event: 'say' }, { retry: true }), expected)
  ])
  t.strictSame(client.getSnapshot(), {
    status: 'closed', code: 1006, reason: 'gave up after 2 attempts: failed', httpStatus: 401
  })
})

void t.test('a retried request that times out names the status', async (t) => {
  const sim = await simulate(t, { giveUp: {} })
  const request = track(sim.client.request({}, { retry: true, timeoutMs: 1000 }))
  sim.isReachable = false
  sim.socket.drop(3000)
  Object.getPrototypeOf(sim.socket).drop = function () {
    this.onerror({ message: 'Unexpected server response: 503' })
  }
  await sim.clock.advance(1000 + RECONNECT_MS)
  t.match(request.error, { code: 'timeout', sent: true, message: /3000.* HTTP status 503/ })
})
