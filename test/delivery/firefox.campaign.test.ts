import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { Firefox } from '../helpers/browser/firefox.ts'
import { sendThroughFaults } from './browser-scenario.ts'

void t.test('in Firefox, each message is handled once or reported', {
  skip: skipWithout('firefox-esr'), timeout: 400_000
}, async (t) => {
  const firefox = await Firefox.start(t)

  await sendThroughFaults(t, async (url) => {
    const { context } = await firefox.open(url)
    return async (expression) => {
      const { result, exceptionDetails } = await firefox.call('script.evaluate', {
        expression, target: { context }, awaitPromise: true
      })
      if (exceptionDetails !== undefined) throw new Error(exceptionDetails.text)
      return result.value
    }
  })
  t.strictSame(firefox.problems, [])
})
