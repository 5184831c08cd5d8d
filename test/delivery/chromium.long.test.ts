import t from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { sendThroughFaults } from './browser-scenario.ts'

void t.test('in Chromium, each message is handled once or reported', {
  skip: skipWithout('chromium'), timeout: 200_000
}, (t) => sendThroughFaults(t, async (url) => {
  const { page } = await openPage(t, url)
  return (expression) => page.evaluate<string>(expression)
}))
