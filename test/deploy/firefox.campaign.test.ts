// Firefox has no `freeze` event, and closes the WebSockets of a page when a navigation starts.
import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { Firefox } from '../helpers/browser/firefox.ts'
import {
  leaveDuringShutdown, PATTERNS, restartUnderTraffic, TRANSPORTS, type Departure, type OpenTab
} from './browser-scenarios.ts'

const options = { skip: skipWithout('firefox-esr'), timeout: 400_000 }
/** Firefox logs it like an uncaught error when Fastify rejects a request while it closes. */
const REJECTED_POLL = /^Cross-Origin Request Blocked.*Status code: 503/

void t.test('a restart in Firefox', { ...options }, async (t) => {
  const firefox = await Firefox.start(t)
  /** The id of the open tab. */
  let context: string | undefined

  async function closeTab (): Promise<void> {
    if (context !== undefined) {
      // Without `promptUnload`, WebDriver skips the `beforeunload` event that a user would cause.
      await firefox.call('browsingContext.close', { context, promptUnload: true })
    }
    context = undefined
  }

  const openTab: OpenTab = async (t, url) => {
    context = (await firefox.open(url)).context
    t.teardown(closeTab)
    return async (expression) => {
      const { result, exceptionDetails } = await firefox.call('script.evaluate', {
        expression, target: { context }, awaitPromise: true
      })
      if (exceptionDetails !== undefined) throw new Error(exceptionDetails.text)
      return result.value
    }
  }

  const departures: Record<string, Departure> = {
    'a navigation': {
      leave: (tab) => tab.run('location.assign("/other")'), lastEvent: 'beforeunload'
    },
    // Firefox ends the connections of a tab without waiting for its `pagehide` listeners.
    'closing the tab': { leave: closeTab, lastEvent: 'beforeunload' }
  }

  for (const transport of TRANSPORTS) {
    for (const [name, pattern] of Object.entries(PATTERNS)) {
      await t.test(`${transport}, ${name}: a restart loses no message and no reply`, (t) =>
        restartUnderTraffic(t, openTab, transport, pattern))
    }

    for (const [name, departure] of Object.entries(departures)) {
      await t.test(`${transport}: ${name} during a shutdown loses nothing`, async (t) => {
        await leaveDuringShutdown(t, openTab, transport, departure)
      })
    }
  }
  t.strictSame(firefox.problems.filter((text) => !REJECTED_POLL.test(text)), [])
})
