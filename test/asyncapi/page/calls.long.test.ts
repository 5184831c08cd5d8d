import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { storeRoute } from '../../helpers/procedures/store-route.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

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

/** Selects a message or a procedure, replaces the editor's content, and sends it. */
async function send (page: Page, name: string, frame: object): Promise<void> {
  await page.selectOption('.composer select', `receive.${name}`)
  await page.fill('.composer textarea', JSON.stringify(frame))
  await page.click('.composer .primary')
}

function buy (page: Page, item: string): Promise<void> {
  return send(page, 'buy', { $call: 'buy', input: { item } })
}

function watch (page: Page, aisle: string): Promise<void> {
  return send(page, 'watch', { $call: 'watch', kind: 'join', input: { aisle } })
}

function entry (page: Page, name: string): Locator {
  return page.locator(`.log li:has(strong:text-is("${name}"))`)
}

void t.test('adds a ref to a call, and labels its reply', { ...options }, async (t) => {
  const { page, problems } = await openConsole(t)
  await buy(page, 'tea')
  const reply = JSON.parse(await entry(page, 'buy result').locator('pre').innerText())
  const call = JSON.parse(await entry(page, 'buy').locator('pre').innerText())
  t.type(call.ref, 'string')
  t.strictSame(reply, { $reply: call.ref, result: 1 })
  t.match(await entry(page, 'buy result').locator('.tag').innerText(), /^#1 · \d+ ms$/)
  t.equal(await page.locator('.log .warning').count(), 0)
  t.strictSame(problems, [])
})

void t.test('shows an error reply with its status, and stays connected', {
  ...options
}, async (t) => {
  const { page } = await openConsole(t)
  await buy(page, 'gold')
  const warning = await entry(page, 'buy error').locator('.warning').innerText()
  t.equal(warning, '409 SOLD_OUT: gold is sold out')
  t.equal(await page.textContent('.state'), 'connected')
})

void t.test('an invalid call gets a ref too, and so a 400 reply', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await buy(page, 'far too long a name')
  t.match(await entry(page, 'buy error').locator('.warning').innerText(), /^400 .*item/)
})

void t.test('recognizes a call of another procedure than the selected one', {
  ...options
}, async (t) => {
  const { page } = await openConsole(t)
  await page.fill('.composer textarea', '{"$call":"report","input":{},"ref":"mine"}')
  await page.click('.composer .primary')
  t.match(await entry(page, 'report result').locator('pre').innerText(), '"$reply": "mine"')
})

void t.test('adds no ref to a plain message beside procedures', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  const evict = { event: 'evict', aisle: 'a' }
  await send(page, 'buy', evict)
  t.strictSame(JSON.parse(await entry(page, 'evict').locator('pre').innerText()), evict)
})

void t.test('names the calls that a close leaves unanswered', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await send(page, 'quit', { $call: 'quit' })
  t.equal(await entry(page, 'no reply').locator('pre').innerText(), 'quit #1')
})

void t.test("labels a join's messages, and counts them", { ...options }, async (t) => {
  const { app, page } = await openConsole(t)
  await watch(page, 'a')
  await watch(page, '<b>b</b>')
  await page.locator('.joins [data-state=joined]').nth(1).waitFor()
  app.websock.broadcast('aisle:a', { event: 'offer', item: 'tea' })
  t.equal(await entry(page, 'watch message').locator('.tag').innerText(), 'watch #1')
  t.strictSame(await page.locator('.joins .status').allInnerTexts(), ['joined', '1 received'])
  t.equal(await page.locator('.log .warning, .joins b').count(), 0)
})

void t.test('the Leave button ends the join on the server', { ...options }, async (t) => {
  const { app, page } = await openConsole(t)
  await watch(page, 'a')
  await page.getByRole('button', { name: 'Leave watch #1' }).click()
  await until(() => app.websock.stats().subscriptions === 0, 'still subscribed')
  t.equal(await page.textContent('.joins .status'), 'left')
  t.equal(await page.locator('.joins button').count(), 0)
})

void t.test('shows a revocation in the log and in the list of joins', { ...options }, async (t) => {
  const { app, page } = await openConsole(t)
  await watch(page, 'a')
  await page.waitForSelector('.joins [data-state=joined]')
  await app.websock.revoke('aisle:a')
  t.match(await entry(page, 'watch revoked').locator('.warning').innerText(), /^403 /)
  t.equal(await page.textContent('.joins .status'), 'revoked')
})

void t.test('does not list a rejected join', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await watch(page, 'staff')
  await entry(page, 'watch error').waitFor()
  t.equal(await page.locator('.joins li').count(), 0)
})

void t.test('describes the replies of a call beneath it', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  const call = page.locator('.message[data-key="receive.buy"]')
  await call.locator('summary').click()
  await call.locator('.reply > summary').first().click()
  await call.locator('.reply .key:text-is("result")').waitFor()
  t.strictSame(await call.locator('.reply > summary code').allInnerTexts(), [
    'buy result', 'call error'
  ])
})
