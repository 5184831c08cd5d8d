// The kanban board in Chromium, behind an nginx that strips Upgrade and alternates between two
// nodes. Each node has boards of its own, so there is one user, whose connection is on one of them.
import t from 'tap'
import { findFreePort, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startExample } from '../helpers/example.ts'
import { openAs } from '../helpers/example/kanban-tab.ts'
import { TYPE } from '../helpers/polling/server.ts'
import { startNginx } from '../helpers/proxy/nginx.ts'
import { until } from '../helpers/until.ts'

const skip = skipWithout('chromium') || skipWithout('nginx') || skipWithout('redis-server')
const DONE = '[data-column=done] .card-title'

void t.test('the kanban board without WebSockets', { skip, timeout: 200_000 }, async (t) => {
  const variables = { REDIS_URL: `redis://127.0.0.1:${(await startRedis(t)).port}` }
  const startNode = async () => startExample(t, await findFreePort(), variables)
  const nodes = await Promise.all([startNode(), startNode()])
  const ann = await openAs(t, await startNginx(t, nodes.map(({ port }) => port)), 'Ann')
  let polled = ''
  ann.page.on('response', (response) => {
    if (response.headers()['content-type'] !== TYPE) return
    // Closing the page at the end aborts this.
    response.text().then((text) => { polled += text }, () => {})
  })
  // A server that a step starts must outlive that step.
  const suite = t

  await t.test('moves a card', async (t) => {
    await ann.card('Choose a typeface').getByLabel('Move to In progress').click()
    await ann.shows(t, DONE, ['Set up the staging server'])
  })

  await t.test('streams a summary, and cancels one on the server', async (t) => {
    await ann.button('Summary').click()
    await ann.page.waitForSelector('.summary [aria-busy=false]')
    t.match(await ann.page.textContent('.summary .prose'), /^Website launch has 1 of 8 .*: \d\. $/)

    await ann.withoutTimeouts(async () => {
      // The call and its cancellation reach the server together, however slow this machine is.
      const resume = ann.network.pause()
      // This sends a ping. What the page sends while that request is pending shares the next one.
      await ann.page.evaluate('dispatchEvent(new Event("online"))')
      await ann.button('Write again').click()
      await ann.button('Cancel').click()
      resume()
      await ann.shows(t, '.summary', [])
      await until(() => polled.includes('"statusCode":499'), 'the reply to the cancelled call')
    })
  })

  await t.test('reconnects after a rolling restart, without a reload', async (t) => {
    for (const node of nodes) {
      t.equal(await node.stop(), 0)
      await startExample(suite, node.port, variables)
    }
    await ann.goOnline()
    await ann.page.waitForSelector('.reset')
    await ann.shows(t, DONE, ['Choose a typeface', 'Set up the staging server'])
    await ann.card('Choose a typeface').getByLabel('Move to In progress').click()
    await ann.shows(t, DONE, ['Set up the staging server'])
  })

  t.strictSame(ann.received, [], 'no WebSocket has carried a message')
})
