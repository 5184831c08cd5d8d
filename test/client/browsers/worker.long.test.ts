// Runs the page and the worker of "Web workers" in the client's reference.
import t, { type Test } from 'tap'
import { skipWithout } from '../../helpers/browser.ts'
import { bundle } from '../../helpers/browser/bundle.ts'
import { visit, withCache } from '../../helpers/browser/cached-page.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const REFERENCE = 'docs/reference/client-api.md'
const options = { skip: skipWithout('chromium'), timeout: 300_000 }

const PAGE = `
  ${findCodeBlock(REFERENCE, 'new Worker')}
  worker.onmessage = ({ data }) => { window.clientStatus = data }`

// With this backoff, only a forwarded event makes the client reconnect.
const BACKOFF = '{ firstWaitMs: 1e9, maxWaitMs: 1e9 }'
const WORKER = `
  Math.random = () => 0.5
  ${findCodeBlock(REFERENCE, "data === 'wake'")
    .replace("'wss://example.com/chat'", `'ws://' + location.host + '/chat', ${BACKOFF}`)}
  client.subscribe(({ status }) => postMessage(status))`

async function start (t: Test) {
  const page = `<!doctype html><script>${bundle(PAGE)}</script>`
  const worker = bundle(WORKER)
  const { app, http } = await startServer(t, (app) => {
    app.get('/', (_request, reply) => reply.type('text/html').send(page))
    app.get('/worker.js', (_request, reply) => reply.type('text/javascript').send(worker))
    app.get('/other', (_request, reply) => reply.type('text/html').send('Another page'))
    app.get('/chat', { websocketHandler: { init (_args, ws) { ws.track('lobby', 'ada') } } })
  })
  const isPresent = (): boolean => app.websock.presence('lobby').length > 0
  const visited = await visit(t, http('/'))
  const reach = (status: string): Promise<unknown> =>
    visited.page.waitForFunction(`window.clientStatus === '${status}'`)
  await reach('open')
  return { ...visited, app, isPresent, reach }
}

void t.test('reconnects when the page is online or visible again', { ...options }, async (t) => {
  const { app, page, run, reach } = await start(t)
  async function disconnect (): Promise<void> {
    for (const { ref } of app.websock.connections) ref.close(1012)
    await reach('waiting')
  }

  await disconnect()
  await page.context().setOffline(true)
  await page.context().setOffline(false)
  await reach('open')

  await disconnect()
  await run('document.dispatchEvent(new Event("visibilitychange", { bubbles: true }))')
  await reach('open')
  t.equal(app.websock.stats().routes['/chat']?.accepted, 3)
})

void t.test('leaves presence with the page, and returns with it', { ...options }, async (t) => {
  await withCache(async () => {
    const { app, leaveFor, goBack, isPresent } = await start(t)
    await leaveFor('/other')
    await until(() => !isPresent())

    await goBack()
    await until(isPresent)
    t.equal(app.websock.stats().routes['/chat']?.accepted, 2)
  })
})
