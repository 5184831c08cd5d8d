import t from 'tap'
import { WebSocket } from 'ws'
import type { ConnectionEnd } from '../../src/client/index.ts'
import { connect, until } from '../helpers/client/connect.ts'
import { RECONNECT_MS, simulate, track } from '../helpers/client/simulation.ts'
import { startServer } from '../helpers/server.ts'
import { watchCards } from './calls/procedure-simulation.ts'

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
