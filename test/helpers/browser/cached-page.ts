import { chromium, type Page } from 'playwright-core'
import { findProgram } from '../browser.ts'
import type { Teardown } from '../server.ts'

export interface CachedPage {
  /** Usable only until the page is left. */
  readonly page: Page
  /** Runs a script in the page. */
  readonly run: (script: string) => Promise<unknown>
}

/**
 * Opens a page that can enter the back/forward cache. Playwright turns the cache off by default,
 * and loses track of a page that is restored from it, so `run` uses the DevTools protocol.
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
  await page.goto(url)
  return { page, run: (expression) => devtools.send('Runtime.evaluate', { expression }) }
}
