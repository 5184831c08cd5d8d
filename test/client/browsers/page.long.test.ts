// The client in a browser: events of the page, React and Svelte.
import { resolve } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import type { Page } from 'playwright-core'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { serve, startScripted } from '../../helpers/client/connect.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import type { Teardown } from '../../helpers/server.ts'

const skip = skipWithout('chromium')

// The script of a page. `window.url` is the address of the server.
const PAGE = `
import { connect } from 'fastify-websock/client'
import { createElement, StrictMode, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { derived, get } from 'svelte/store'

// Without this, a random delay could be much shorter than its ceiling.
Math.random = () => 0.9
const waits = { firstWaitMs: 100_000, maxWaitMs: 100_000 }
const url = ({ position }) => \`\${window.url}?since=\${position}\`

window.open = (options) => { window.client = connect(url, { ...waits, ...options }) }
// Records received messages, and queues a number at each disconnect.
window.converse = () => {
  window.received = []
  window.sent = []
  window.client.on('said', ({ n }) => window.received.push(n))
  window.client.subscribe(({ status }) => {
    if (status !== 'waiting') return
    const n = 101 + window.sent.length
    window.sent.push(n)
    if (window.client.send({ n }) !== 'queued') throw new Error('not queued')
  })
}
window.watch = () => {
  const { client } = window
  const useClient = () => useSyncExternalStore(client.subscribe, client.getSnapshot)
  const App = () => createElement('p', { id: 'react' }, useClient().status)
  window.root = createRoot(document.querySelector('main'))
  window.root.render(createElement(StrictMode, null, createElement(App)))
  window.statuses = []
  window.end = derived(client, ($client) => $client.status)
    .subscribe((status) => window.statuses.push(status))
  window.got = get(client).status
}
`

/** Opens a page with that script and the address of a server. */
async function open (t: Teardown, url: string): Promise<{ page: Page, problems: string[] }> {
  const { outputFiles: [script] } = buildSync({
    stdin: { contents: PAGE, resolveDir: resolve(import.meta.dirname, '../../..') },
    bundle: true,
    format: 'iife',
    platform: 'browser',
    define: { 'process.env.NODE_ENV': '"development"' },
    write: false
  })
  const page = '<!doctype html><link rel="icon" href="data:,"><main></main><script>window.url = ' +
    `${JSON.stringify(url)};${script?.text.replaceAll('</script', '<\\/script') ?? ''}</script>`
  return openPage(t, await serve(t, (_request, response) =>
    response.setHeader('content-type', 'text/html; charset=utf-8').end(page)))
}

async function untilStatus (page: Page, wanted: string): Promise<void> {
  await page.waitForFunction(`window.client.getSnapshot().status === '${wanted}'`)
}

void t.test(
  'reconnects immediately when the page becomes visible or comes online',
  { skip, timeout: 300_000 },
  async (t) => {
    const server = await startScripted(
      t,
      ({ socket }) => { socket.on('message', () => socket.terminate()) },
      (socket, index) => {
        if (index === 0) socket.destroy()
        return index === 0
      }
    )
    const { page } = await open(t, server.url)
    await page.evaluate('window.open()')
    await untilStatus(page, 'waiting')
    // Headless pages are always visible, so the test dispatches the event of a hidden page.
    const show = async (hidden: boolean): Promise<void> => {
      await page.evaluate(
        `Object.defineProperty(document, 'hidden', { value: ${hidden}, configurable: true }); ` +
        "document.dispatchEvent(new Event('visibilitychange', { bubbles: true }))"
      )
    }
    await show(true)
    t.equal(server.upgrades, 1, 'no attempt while the page is hidden')
    await untilStatus(page, 'waiting')
    await show(false)
    await untilStatus(page, 'open')
    await page.evaluate('window.client.send({})')
    await untilStatus(page, 'waiting')
    await page.context().setOffline(true)
    await page.context().setOffline(false)
    await untilStatus(page, 'open')
    t.equal(server.upgrades, 3)

    await page.evaluate('window.client.send({})')
    await untilStatus(page, 'waiting')
    await page.evaluate('window.client.close()')
    await show(false)
    t.equal(await page.evaluate('window.client.getSnapshot().status'), 'closed')
    t.equal(server.upgrades, 3)
  }
)

void t.test(
  'loses no message in either direction during a minute offline and a night of sleep',
  { skip, timeout: 300_000 },
  async (t) => {
    const server = await startRooms(t, { checkOrigin: false })
    const proxy = await startProxy(t, server.port)
    const { page, problems } = await open(t, `ws://127.0.0.1:${proxy.port}/rooms/many`)
    await page.clock.install()
    // Use the default backoff.
    await page.evaluate(
      'window.open({ firstWaitMs: undefined, maxWaitMs: undefined, ping: true }); window.converse()'
    )
    const untilReceived = async (last: number): Promise<void> => {
      await page.waitForFunction(`window.received.includes(${last}) && ` +
        'window.sent.every((n) => window.received.includes(n))')
    }
    await untilStatus(page, 'open')
    await server.emit('many', 1, 2)
    await untilReceived(2)

    proxy.blackHole()
    await page.context().setOffline(true)
    await server.emit('many', 3, 4)
    await page.clock.runFor(60_000)
    await untilStatus(page, 'waiting')
    t.equal(proxy.connections, 1, 'no connection without a network')
    await page.context().setOffline(false)
    await untilReceived(4)

    proxy.blackHole()
    await server.emit('many', 5, 6)
    // As if the computer slept: timers that are due run once.
    await page.clock.fastForward(8 * 3_600_000)
    await untilReceived(6)

    const [all, sent] = await page.evaluate<[number[], number[]]>('[window.received, window.sent]')
    t.strictSame(all.filter((n) => n < 100), [1, 2, 3, 4, 5, 6])
    t.strictSame(all.filter((n) => n > 100), sent)
    t.ok(sent.length >= 2, `${sent.length} messages were queued`)
    t.strictSame(problems.filter((problem) => !problem.includes('ERR_INTERNET_DISCONNECTED')), [])
  }
)

void t.test('React and Svelte use the client as a store', { skip, timeout: 300_000 }, async (t) => {
  const server = await startScripted(t, ({ socket, index }) => {
    if (index === 0) socket.on('message', () => socket.close(1011))
  })
  const { page, problems } = await open(t, server.url)
  await page.evaluate('window.open({ firstWaitMs: 1 }); window.watch()')
  t.equal(await page.evaluate('window.got'), 'connecting')
  await page.waitForSelector('#react >> text="open"')
  await page.evaluate('window.client.send({})')
  await page.waitForFunction("window.statuses.filter((status) => status === 'open').length === 2")
  await page.evaluate('window.client.close()')
  await page.waitForSelector('#react >> text="closed"')
  t.strictSame(await page.evaluate('window.statuses'), [
    'connecting', 'open', 'waiting', 'connecting', 'open', 'closed'
  ])
  await page.evaluate('window.root.unmount(); window.end()')
  t.strictSame(problems, [])
})
