import { text } from 'node:stream/consumers'
import { setTimeout as later } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { createShutdown } from '../../example/shutdown.ts'
import websock from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { buildApp, listen } from '../helpers/server.ts'
import { openUnusedSocket } from '../helpers/tcp.ts'
import { gate, until } from '../helpers/until.ts'

const HOUR_MS = 3_600_000

/** Starts an app whose time limits expire only when the test sets `clock.now`. */
async function start (t: Test) {
  const clock = { now: performance.now() }
  t.capture(performance, 'now', () => clock.now)
  const { app } = buildApp(t)
  const shutDown = createShutdown(app)
  await app.register(websock, { closeTimeoutMs: HOUR_MS, drain: { timeoutMs: HOUR_MS } })
  const [arrival, response] = [gate(), gate()]
  app.get('/ws', { websocketHandler: {} })
  app.post('/orders', async () => 'ordered')
  app.post('/slow', async () => {
    arrival.open()
    await response.opened
    return 'done'
  })
  const { port } = await listen(app)
  const post = (path: string) => fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST' })
  return { app, port, clock, shutDown, post, arrival, response }
}

void t.test('HTTP requests are served while a client delays the drain', async (t) => {
  const { port, shutDown, post } = await start(t)
  const reachable = await connect(t, `ws://127.0.0.1:${port}/ws`)
  const unreachable = await connect(t, `ws://127.0.0.1:${port}/ws`)
  unreachable.socket.pause()

  const closed = shutDown()
  t.equal((await reachable.closed).code, 1012)
  const response = await post('/orders')
  t.equal(await response.text(), 'ordered')
  t.equal(response.headers.get('connection'), 'close')
  unreachable.socket.terminate()
  await closed
})

void t.test('a request in flight finishes, and an unused socket is closed', async (t) => {
  const { app, port, shutDown, post, arrival, response } = await start(t)
  const unused = await openUnusedSocket(t, port)
  const slow = post('/slow')
  await arrival.opened

  const closed = shutDown()
  await until(() => !app.server.listening)
  // The shutdown's timer of 100 ms has started earlier, so it always fires before this one.
  await later(150)
  response.open()
  t.equal(await (await slow).text(), 'done')
  t.equal(await text(unused), '')
  await closed
})

void t.test('a request that never finishes is ended after 10 s', async (t) => {
  const { app, clock, shutDown, post, arrival } = await start(t)
  const slow = post('/slow')
  await arrival.opened

  const closed = shutDown()
  await until(() => !app.server.listening)
  clock.now += 10_001
  await t.rejects(slow, { message: 'fetch failed' })
  await closed
})
