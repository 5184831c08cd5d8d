// Chromium answers a close frame before the page hears of it, so only receipts save messages.
import { chromium, type Browser } from 'playwright-core'
import t from 'tap'
import { findProgram, skipWithout } from '../helpers/browser.ts'
import { untilAnswered } from '../helpers/until.ts'
import {
  leaveDuringShutdown, PATTERNS, restartUnderTraffic, TRANSPORTS, type Departure, type OpenTab
} from './browser-scenarios.ts'
import { countFigures } from './figures.ts'

const options = { skip: skipWithout('chromium'), timeout: 300_000 }
/** A page without a history entry cannot enter the back/forward cache. */
const UNLOAD: Departure = {
  leave: (tab) => tab.run('location.replace("/other")'), lastEvent: 'pagehide'
}
const CACHE: Departure = {
  leave: (tab) => tab.run('location.assign("/other")'), lastEvent: 'pagehide'
}

let browser: Browser | undefined
t.teardown(() => browser?.close())

/**
 * Playwright turns the back/forward cache off by default, and loses track of a page that is
 * restored from it, so this uses the DevTools protocol.
 */
const openTab: OpenTab = async (t, url) => {
  browser ??= await chromium.launch({
    executablePath: findProgram('chromium') ?? 'chromium',
    ignoreDefaultArgs: ['--disable-back-forward-cache'],
    args: ['--no-sandbox', '--disable-gpu', '--disable-quic']
  })
  const page = await browser.newPage()
  t.teardown(() => page.context().close())
  const devtools = await page.context().newCDPSession(page)
  await page.goto(url, { timeout: 60_000 })
  return async (expression) => {
    const { result, exceptionDetails } =
      await devtools.send('Runtime.evaluate', { expression, awaitPromise: true })
    if (exceptionDetails !== undefined) throw new Error(result.description)
    return result.value
  }
}

for (const transport of TRANSPORTS) {
  for (const [name, pattern] of Object.entries(PATTERNS)) {
    void t.test(`${transport}, ${name}: a restart loses no message and no reply`, {
      ...options
    }, (t) => restartUnderTraffic(t, openTab, transport, pattern))
  }

  void t.test(`${transport}: a page that is unloaded during a shutdown loses nothing`, {
    ...options
  }, async (t) => {
    await leaveDuringShutdown(t, openTab, transport, UNLOAD)
  })

  void t.test(`${transport}: a page that is cached loses nothing, and resends nothing`, {
    ...options
  }, async (t) => {
    const { site, tab } = await leaveDuringShutdown(t, openTab, transport, CACHE)
    const sentBefore = site.stored.length
    await tab.run('history.back()')
    await untilAnswered(() => tab.evaluate('typeof page'), (type) => type === 'object', 60_000)
    await tab.call('send')
    t.hasStrict(countFigures(await tab.call('finish'), site.stored), {
      sent: sentBefore + 1, lost: 0, surplus: 0, outOfOrder: 0
    })
  })
}
