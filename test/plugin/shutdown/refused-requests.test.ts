// The warning about the HTTP requests that get 503 while `app.close()` drains the WebSockets.
import t from 'tap'
import { connect, refused } from '../../helpers/client.ts'
import { startServer, type ServerOptions, type Teardown } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const WARNING = /^HTTP requests got 503 .*call `await app\.websock\.drain\(\)` first/
const PREFLIGHT = {
  method: 'OPTIONS',
  headers: { origin: 'https://example.com', 'access-control-request-method': 'POST' }
}

/** Starts an app whose shutdown can be held: by `terminate`, or else by a later `preClose` hook. */
async function startApp (t: Teardown, options?: ServerOptions) {
  let hold = async (): Promise<void> => {}
  const server = await startServer(t, (app) => {
    app.post('/orders', async () => 'saved')
    app.get('/ready', (_request, reply) => { void reply.code(503).send() })
    app.get('/', {
      websocketOptions: { longPolling: true, terminateTimeoutMs: 600_000 },
      websocketHandler: { terminate: () => hold() }
    })
    app.addHook('preClose', () => hold())
  }, options)

  async function statusOf (path: string, init?: RequestInit): Promise<number> {
    const response = await fetch(server.http(path), init)
    await response.arrayBuffer()
    return response.status
  }

  /** Holds a shutdown until `act` has finished, and returns the result of that. */
  async function during<Result> (
    shutDown: () => Promise<unknown>, act: () => Promise<Result>
  ): Promise<Result> {
    const [reached, released] = [gate(), gate()]
    hold = () => {
      reached.open()
      return released.opened
    }
    const ended = shutDown()
    await reached.opened
    const result = await act().finally(released.open)
    await ended
    return result
  }

  return {
    ...server,
    statusOf,
    during,
    order: () => statusOf('/orders', { method: 'POST' }),
    close: async () => { await server.app.close() }
  }
}

void t.test('warns once, with the number of requests and the remedy', async (t) => {
  const { url, logs, during, close, order, statusOf } = await startApp(t)
  await connect(t, url('/'))
  t.equal(await statusOf('/ready'), 503, 'an earlier 503 does not count')
  const statuses = await during(close, async () =>
    [await order(), await order(), await statusOf('/unknown'), (await refused(url('/'))).status])
  t.strictSame(statuses, [503, 503, 503, 503])
  t.equal(logs.length, 1)
  t.match(logs[0], { level: 40, msg: WARNING })
  t.equal(logs[0]?.['requests'], 3)
})

void t.test('names the option for an app that a framework closes', async (t) => {
  const { url, logs, during, close, order } = await startApp(t)
  await connect(t, url('/'))
  await during(close, order)
  t.match(logs[0]?.msg, /or set Fastify's option `return503OnClosing: false`/)
})

void t.test('counts the preflight of an HTTP route, whose request never follows', async (t) => {
  const { url, logs, during, close, statusOf } = await startApp(t)
  await connect(t, url('/'))
  t.equal(await during(close, () => statusOf('/orders', PREFLIGHT)), 503)
  t.strictSame(logs.map(({ requests }) => requests), [1])
})

void t.test('does not warn about upgrades', async (t) => {
  const { url, logs, during, close } = await startApp(t)
  await connect(t, url('/'))
  t.equal((await during(close, () => refused(url('/')))).status, 503)
  t.strictSame(logs, [])
})

void t.test('does not warn about the preflight of long polling', async (t) => {
  const { url, logs, during, close, statusOf } = await startApp(t)
  await connect(t, url('/'))
  t.equal(await during(close, () => statusOf('/', PREFLIGHT)), 503)
  t.strictSame(logs, [])
})

void t.test('does not warn if there was no connection to drain', async (t) => {
  const { logs, during, close, order } = await startApp(t)
  t.equal(await during(close, order), 503)
  t.strictSame(logs, [])
})

void t.test('does not warn if the app drains first, which serves requests', async (t) => {
  const { app, url, logs, during, close, order } = await startApp(t)
  await connect(t, url('/'))
  t.equal(await during(() => app.websock.drain(), order), 200)
  t.equal(await during(close, order), 503)
  t.strictSame(logs, [])
})

for (const return503OnClosing of [false, undefined]) {
  void t.test(`ignores the app's own 503 if return503OnClosing is ${return503OnClosing}`,
    async (t) => {
      const fastify = { return503OnClosing: return503OnClosing as boolean }
      const { url, logs, during, close, order, statusOf } = await startApp(t, { fastify })
      await connect(t, url('/'))
      const statuses = await during(close, async () => [await order(), await statusOf('/ready')])
      t.strictSame(statuses, [200, 503])
      t.strictSame(logs, [])
    })
}

void t.test('removes its listener from the server', async (t) => {
  const { app, url, close } = await startApp(t)
  const listeners = app.server.listeners('request')
  await connect(t, url('/'))
  await close()
  t.strictSame(app.server.listeners('request'), listeners)
})
