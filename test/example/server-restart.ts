import type { Page } from 'playwright-core'
import type { Test } from 'tap'
import { DEFAULT_GIVE_UP_ATTEMPTS, DEFAULT_MAX_WAIT_MS } from '../../src/client/defaults.ts'
import { openPage } from '../helpers/browser.ts'
import { startExample } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'
import { until } from '../helpers/until.ts'

/** Runs in the page. It makes each random delay a long one, and collects the WebSockets. */
const INSTRUMENTATION = `
  Math.random = () => 0.99
  window.sockets = []
  window.WebSocket = class extends WebSocket {
    constructor (...args) {
      super(...args)
      sockets.push(this)
    }
  }
`

/** How soon a demo must reconnect once its server is back, by the page's clock. */
export const RECONNECT_MS = 5000

export interface Outage {
  /** Stops the server, and waits until the page has noticed. */
  readonly begin: () => Promise<void>
  /** Fails so many attempts that a client reaches its longest backoff, or gives up. */
  readonly prolong: () => Promise<void>
  /** Starts a new server. Only new clients find it before the page's clock advances. */
  readonly startServer: () => Promise<void>
  /** Starts a new server, and advances the page's clock by `RECONNECT_MS`. */
  readonly end: () => Promise<void>
}

/** Opens a page of its own example server. The page's time passes only through `outage`. */
export async function openWithOutage (
  t: Test, path: string
): Promise<{ page: Page, outage: Outage }> {
  const server = await startExample(t)
  const proxy = await startProxy(t, server.port)
  const { page } = await openPage(t, 'about:blank')
  await page.addInitScript(INSTRUMENTATION)
  await page.clock.install({ time: 0 })
  await page.clock.pauseAt(Date.now())
  await page.goto(`http://127.0.0.1:${proxy.port}${path}`)

  const outage: Outage = {
    async begin () {
      await server.stop()
      await untilDisconnected(page)
    },
    async prolong () {
      for (let attempt = 0; attempt < DEFAULT_GIVE_UP_ATTEMPTS; attempt++) {
        await untilDisconnected(page)
        await page.clock.fastForward(DEFAULT_MAX_WAIT_MS)
      }
    },
    async startServer () {
      await untilDisconnected(page)
      proxy.targetPort = (await startExample(t)).port
    },
    async end () {
      await outage.startServer()
      await page.clock.fastForward(RECONNECT_MS)
    }
  }
  return { page, outage }
}

/** Resolves with whether all WebSockets of a page from `openWithOutage` are closed. */
export function isDisconnected (page: Page): Promise<boolean> {
  return page.evaluate('sockets.every((one) => one.readyState === one.CLOSED)')
}

function untilDisconnected (page: Page): Promise<void> {
  return until(() => isDisconnected(page))
}
