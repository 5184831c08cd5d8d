import { chromium, type CDPSession, type Page } from 'playwright-core'
import { findProgram } from '../browser.ts'
import type { Teardown } from '../server.ts'
import { until } from '../until.ts'

const MAX_VISITS = 5

export interface CachedPage {
  /** Usable only until the page is left. */
  readonly page: Page
  /** Runs a script in the page. */
  readonly run: (script: string) => Promise<unknown>
  /** Loads a URL in a new history entry, which moves the current page into the cache. */
  readonly leaveFor: (url: string) => Promise<void>
  /** Presses the Back button. Rejects with Chromium's reasons unless it has restored the page. */
  readonly goBack: () => Promise<void>
}

/** Chromium has dropped a page from its cache, although the page did nothing to cause that. */
class EvictionError extends Error {}

/**
 * Opens a page that can enter the back/forward cache. Playwright turns the cache off by default,
 * and loses track of a page that is restored from it, so this uses the DevTools protocol.
 */
export async function visit (t: Teardown, url: string): Promise<CachedPage> {
  const browser = await chromium.launch({
    executablePath: findProgram('chromium') ?? 'chromium',
    ignoreDefaultArgs: ['--disable-back-forward-cache'],
    args: ['--no-sandbox', '--disable-gpu', '--disable-quic']
  })
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  const devtools = await page.context().newCDPSession(page)
  await devtools.send('Page.enable')
  await page.goto(url)
  return {
    page,
    run: (expression) => devtools.send('Runtime.evaluate', { expression }),
    leaveFor: async (url) => { await navigate(devtools, `location.assign('${url}')`) },
    goBack: () => goBack(devtools)
  }
}

/**
 * Runs a scenario that needs the cache. Chromium may drop any page from it, such as one that takes
 * 3 s to freeze on a busy machine. The scenario has then not taken place, and starts again.
 * Every other failure ends the test, also that of a page which prevents its own caching.
 */
export async function withCache (scenario: () => Promise<void>): Promise<void> {
  for (let visits = 1; ; visits++) {
    try {
      return await scenario()
    } catch (error) {
      if (!(error instanceof EvictionError) || visits === MAX_VISITS) throw error
    }
  }
}

async function goBack (devtools: CDPSession): Promise<void> {
  let reasons: Array<{ type: string, reason: string }> = []
  devtools.once('Page.backForwardCacheNotUsed', (event) => {
    reasons = event.notRestoredExplanations
  })
  // If a restored page reloads itself immediately, Chromium may report only that reload.
  let isReloading = false
  devtools.once('Page.frameRequestedNavigation', ({ reason }) => {
    isReloading = reason === 'reload'
  })
  const type = await navigate(devtools, 'history.back()')
  if (type === 'BackForwardCacheRestore' || isReloading) return

  await until(() => reasons.length > 0)
  const message = `not restored: ${reasons.map(({ reason }) => reason).join(', ')}`
  const isBlameless = reasons.every(({ type }) => type === 'Circumstantial')
  throw isBlameless ? new EvictionError(message) : new Error(message)
}

/**
 * Runs a script that navigates, and resolves with the type of that navigation.
 * It does not poll the page, because a script that reaches a cached page evicts it.
 */
async function navigate (devtools: CDPSession, expression: string): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>()
  devtools.once('Page.frameNavigated', ({ type }) => resolve(type))
  await devtools.send('Runtime.evaluate', { expression })
  return promise
}
