// What only a real browser shows: its limit of connections, how it leaves a page, and CORS.
import { join } from 'node:path'
import cors from '@fastify/cors'
import { buildSync } from 'esbuild'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { TestClock, TYPE } from '../helpers/polling/server.ts'
import { startServer, type TestServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const options = { skip: skipWithout('chromium'), timeout: 200_000 }

const script = buildSync({
  stdin: {
    resolveDir: join(import.meta.dirname, '../../src/client'),
    contents: `
      import { connect } from './index.ts'
      import { PollingWebSocket } from './polling/index.ts'
      window.start = () => new Promise((resolve) => {
        window.client = connect('ws://' + location.host + '/ws', { WebSocket: PollingWebSocket })
        window.client.subscribe(({ status }) => { if (status === 'open') resolve() })
      }).then(() => {})`
  },
  bundle: true,
  write: false
}).outputFiles[0]!.text

async function start (t: Test): Promise<TestServer & { received: unknown[] }> {
  const received: unknown[] = []
  const server = await startServer(t, async (app) => {
    await app.register(cors, { allowedHeaders: '*', maxAge: 600 })
    app.get('/', (_, reply) => reply.type('text/html').send(`<script>${script}</script>`))
    app.get('/ws', {
      websocketHandler: { handleIn: ({ data }) => { received.push(JSON.parse(String(data))) } }
    })
  }, {
    fastify: { trustProxy: '127.0.0.1', forceCloseConnections: true },
    websock: { longPolling: true, drain: { timeoutMs: 50 } }
  })
  return { ...server, received }
}

void t.test('six tabs send without waiting for a poll to expire', { ...options }, async (t) => {
  const { app, http, received } = await start(t)
  const { page } = await openPage(t, http('/'))
  const tabs = [page]
  while (tabs.length < 6) {
    const tab = await page.context().newPage()
    await tab.goto(http('/'))
    tabs.push(tab)
  }
  // No poll expires on this clock.
  const clock = new TestClock(app)
  for (const tab of tabs) {
    // The body of `open`, the body of the poll, and its wait.
    await Promise.all([clock.started(20_000, 3), tab.evaluate('start()')])
  }
  for (const [number, tab] of tabs.entries()) {
    await tab.evaluate(`client.send(${number})`)
    await until(() => received.includes(number))
  }
  t.equal(app.websock.stats().routes['/ws']?.accepted, 6)
})

void t.test('delivers a message of a pagehide listener, and then closes', {
  ...options
}, async (t) => {
  const { app, http, received } = await start(t)
  const { page } = await openPage(t, http('/'))
  await page.evaluate('start()')
  await page.evaluate('addEventListener("pagehide", () => client.send("draft"))')
  await page.goto(http('/?next'))
  await until(() => received.length > 0)
  t.strictSame(received, ['draft'])
  // The server waits for a poll that acknowledges its own close frame.
  await app.websock.drain()
  t.strictSame(app.websock.stats().routes['/ws']?.closed.remote, { 1001: 1 })
})

void t.test('a page of another origin cannot choose X-Forwarded-Host', {
  ...options
}, async (t) => {
  const { app, http, port } = await start(t)
  const { page } = await openPage(t, `http://localhost:${port}/`)
  const send = (body: string, headers: Record<string, string>): Promise<number | string> =>
    page.evaluate(
      ([url, init]) => fetch(url, init).then(({ status }) => status, ({ name }) => name),
      [http('/ws'), { method: 'POST', body, headers: { accept: TYPE, ...headers } }] as const
    )
  t.equal(await send('probe', { traceparent: '00' }), 200, 'a tracing header is allowed')
  t.equal(await send('open ', { 'x-forwarded-host': 'localhost' }), 'TypeError')
  t.equal(app.websock.stats().routes['/ws']?.accepted, 0)
})
