import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { asyncapi } from '../../src/asyncapi/index.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startServer } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'
import { until } from '../helpers/until.ts'

const options = { skip: skipWithout('chromium'), timeout: 120_000 }

/** Opens the console of the store route, and connects. */
async function openConsole (t: Test) {
  const { app, http } = await startServer(t, async (app) => {
    await app.register(asyncapi, { routePrefix: '/docs' })
    app.get('/store', storeRoute)
  }, { level: 'silent', fastify: { forceCloseConnections: true } })
  const { page, problems } = await openPage(t, http('/docs#/channels/store'))
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')
  return { app, page, problems }
}

async function send (page: Page, message: { event: string, [field: string]: unknown }) {
  await page.selectOption('.composer select', `receive.${message.event}`)
  await page.fill('.composer textarea', JSON.stringify(message))
  await page.click('.composer .primary')
}

function entry (page: Page, name: string): Locator {
  return page.locator(`.log li:has(strong:text-is("${name}"))`)
}

void t.test('adds a ref to a request, and labels its reply', { ...options }, async (t) => {
  const { page, problems } = await openConsole(t)
  await send(page, { event: 'buy', item: 'tea' })
  const reply = JSON.parse(await entry(page, 'buy result').locator('pre').innerText())
  const request = JSON.parse(await entry(page, 'buy').locator('pre').innerText())
  t.type(request.ref, 'string')
  t.strictSame(reply, { $reply: request.ref, result: 1 })
  t.match(await entry(page, 'buy result').locator('.tag').innerText(), /^#1 · \d+ ms$/)
  t.equal(await page.locator('.log .warning').count(), 0)
  t.strictSame(problems, [])
})

void t.test('shows an error reply with its status, and stays connected', {
  ...options
}, async (t) => {
  const { page } = await openConsole(t)
  await send(page, { event: 'buy', item: 'gold' })
  const warning = await entry(page, 'buy error').locator('.warning').innerText()
  t.equal(warning, '409 SOLD_OUT: gold is sold out')
  t.equal(await page.textContent('.state'), 'connected')
})

void t.test('an invalid request gets a ref too, and so a 400 reply', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await send(page, { event: 'buy', item: 'far too long a name' })
  t.match(await entry(page, 'buy error').locator('.warning').innerText(), /^400 .*item/)
})

void t.test('recognizes a request of another kind than the selected one', {
  ...options
}, async (t) => {
  const { page } = await openConsole(t)
  await page.fill('.composer textarea', '{"event":"report","ref":"mine"}')
  await page.click('.composer .primary')
  t.match(await entry(page, 'report result').locator('pre').innerText(), '"$reply": "mine"')
})

void t.test('names the requests that a close leaves unanswered', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await send(page, { event: 'quit' })
  t.equal(await entry(page, 'no reply').locator('pre').innerText(), 'quit #1')
})

void t.test("labels a join's messages, and counts them", { ...options }, async (t) => {
  const { app, page } = await openConsole(t)
  await send(page, { event: 'watch', aisle: 'a' })
  await send(page, { event: 'watch', aisle: '<b>b</b>' })
  await page.waitForSelector('.joins li:nth-child(2)')
  app.websock.broadcast('aisle:a', { event: 'offer', item: 'tea' })
  t.equal(await entry(page, 'offer').locator('.tag').innerText(), 'watch #1')
  t.strictSame(await page.locator('.joins .status').allInnerTexts(), ['joined', '1 received'])
  t.equal(await page.locator('.log .warning, .joins b').count(), 0)
})

void t.test('the Leave button ends the join on the server', { ...options }, async (t) => {
  const { app, page } = await openConsole(t)
  await send(page, { event: 'watch', aisle: 'a' })
  await page.click('.joins button')
  await until(() => app.websock.stats().subscriptions === 0, 'still subscribed')
  t.equal(await page.textContent('.joins .status'), 'left')
  t.equal(await page.locator('.joins button').count(), 0)
})

void t.test('shows a revocation in the log and in the list of joins', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await send(page, { event: 'watch', aisle: 'a' })
  await send(page, { event: 'evict', aisle: 'a' })
  t.match(await entry(page, 'watch revoked').locator('.warning').innerText(), /^403 /)
  t.equal(await page.textContent('.joins .status'), 'revoked')
})

void t.test('does not list a rejected join', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await send(page, { event: 'watch', aisle: 'staff' })
  await entry(page, 'watch error').waitFor()
  t.equal(await page.locator('.joins li').count(), 0)
})

void t.test('describes the replies of a request beneath it', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  const request = page.locator('.message[data-key="receive.buy"]')
  await request.locator('summary').click()
  await request.locator('.reply > summary').first().click()
  await request.locator('.reply .key:text-is("result")').waitFor()
  t.strictSame(await request.locator('.reply > summary code').allInnerTexts(), [
    'buy result', 'error reply'
  ])
})
