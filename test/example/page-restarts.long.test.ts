// The demos' pages across a restart of their server. `gossip/form.long.test.ts` covers Gossip.
import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { openWithOutage } from './server-restart.ts'

const skip = skipWithout('chromium')

void t.test('an LLM question that is asked during a long outage is answered', {
  skip
}, async (t) => {
  const { page, outage } = await openWithOutage(t, '/answer')
  await outage.begin()
  // The model waits for a confirmation, so the connection stays open.
  await page.fill('#prompt', 'Delete the unused files')
  await page.press('#prompt', 'Enter')
  await outage.prolong()
  t.equal(await page.textContent('#state'), 'offline: the rest follows after reconnecting')
  await outage.end()
  await page.waitForSelector('#confirm')
  t.equal(await page.textContent('#state'), 'writing …')
})

void t.test('the timer page reconnects with the submitted interval', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/connection-timer?everyMs=2000')
  await page.waitForSelector('#state[data-state=open]')
  await page.fill('[name=everyMs]', '700')
  await outage.begin()
  const [socket] = await Promise.all([page.waitForEvent('websocket'), outage.end()])
  t.equal(new URL(socket.url()).searchParams.get('everyMs'), '2000')
})
