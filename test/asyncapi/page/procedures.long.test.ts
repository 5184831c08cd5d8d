import type { Locator, Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { doubleClick } from '../../example/double-click.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { addBoardRoute, DUE } from '../board-route.ts'

const options = { skip: skipWithout('chromium'), timeout: 120_000 }

const WITH_REF = { type: 'object', properties: { ref: { type: 'string' } }, required: ['ref'] }

/** Opens the console of the first listed route, and connects. */
async function openConsole (t: Test) {
  const { app, http } = await startServer(t, async (app) => {
    await app.register(asyncapi, { routePrefix: '/docs' })
    app.get('/raw', { websocketHandler: { handleIn () {} } })
    const send = { ...WITH_REF, title: 'Asks for the message with this ref' }
    const schema = { websocket: { send, answer: WITH_REF } }
    app.get('/typed', { schema, websocketHandler: {} } as never)
    await addBoardRoute(app)
  }, { level: 'silent', fastify: { forceCloseConnections: true } })
  const { page, problems } = await openPage(t, http('/docs'))
  await page.click('.card')
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')
  const stats = () => app.websock.stats().routes['/board']!
  return { app, page, problems, stats }
}

/** Picks a procedure, changes these fields of the prefilled call, and sends it. */
async function call (page: Page, path: string, fields: object = {}): Promise<void> {
  await page.selectOption('.composer select', `receive.${path}`)
  const prefilled = JSON.parse(await page.inputValue('.composer textarea'))
  await page.fill('.composer textarea', JSON.stringify({ ...prefilled, ...fields }))
  await page.click('.composer .primary')
}

function entry (page: Page, name: string): Locator {
  return page.locator(`.log li:has(strong:text-is("${name}"))`)
}

async function frameOf (page: Page, name: string): Promise<any> {
  return JSON.parse(await entry(page, name).locator('pre').innerText())
}

void t.test('lists procedures first, and names messages without a kind', {
  ...options
}, async (t) => {
  const { page } = await openConsole(t)
  t.strictSame(await page.locator('#results a.address').allInnerTexts(), [
    '/board', '/typed', '/raw'
  ])
  t.strictSame(await page.locator('#results .entry[href*="/typed/"]').allInnerTexts(), [
    'answer', '{ ref }'
  ])
  t.strictSame(await page.locator('.message > summary .tag').allInnerTexts(), [
    'query', 'mutation', 'join', 'stream', 'query'
  ])
})

void t.test('calls a query and a mutation, with dates and declared errors', {
  ...options
}, async (t) => {
  const { page, problems } = await openConsole(t)
  await call(page, 'cards.get')
  t.equal((await frameOf(page, 'cards.get result')).result.title, 'text')
  await call(page, 'cards.get', { input: { title: 5 } })
  t.strictSame((await frameOf(page, 'cards.get error')).error.issues[0].path, ['title'])

  await call(page, 'cards.plan', { input: { due: DUE, reminders: [null, DUE] } })
  t.equal((await frameOf(page, 'cards.plan result')).result, 2030)
  await call(page, 'cards.plan', { input: { due: '2040-01-01T00:00:00Z' } })
  t.match(await entry(page, 'cards.plan error').locator('.warning').innerText(), /^409 TOO_LATE/)
  t.strictSame((await frameOf(page, 'cards.plan error')).error.data, { latest: DUE.toISOString() })

  const described = page.locator('.message[data-key="receive.cards.plan"]')
  await described.locator('summary').click()
  await described.locator('.reply code:text-is("cards.plan TOO_LATE")').waitFor()
  t.match(await described.locator('figure pre').innerText(), '"$dates"')
  t.equal(await page.locator('.joins li').count(), 0)
  t.strictSame(problems, [])
})

void t.test('acknowledges a stream that is longer than its window', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await call(page, 'count', { input: { to: 40 } })
  await entry(page, 'count end').waitFor()
  t.equal((await frameOf(page, 'count')).window, 16)
  t.equal(await entry(page, 'count message').count(), 40)
  t.equal(await page.textContent('.joins .status'), 'completed')
  t.equal(await page.locator('.log .warning, .joins button').count(), 0)
})

void t.test('cancels a stream and a slow query', { ...options }, async (t) => {
  const { page, stats } = await openConsole(t)
  await call(page, 'count', { input: { to: 1e9 } })
  await page.getByRole('button', { name: 'Cancel count #1' }).click()
  await page.waitForSelector('.joins [data-state=cancelled]')
  await call(page, 'wait')
  await page.getByRole('button', { name: 'Cancel wait #2' }).click()
  t.match(await entry(page, 'wait error').locator('.warning').innerText(), /^499 /)
  t.has(stats().requests, { count: { 499: 1 }, wait: { 499: 1 } })
})

void t.test('a double click on Cancel does not hit the next row', { ...options }, async (t) => {
  const { page } = await openConsole(t)
  await call(page, 'cards.watch', { input: 'text' })
  await page.waitForSelector('.joins [data-state=joined] .status:text-is("1 received")')
  await call(page, 'wait')
  const cancel = page.getByRole('button', { name: 'Cancel wait #2' })
  await doubleClick(cancel, () => entry(page, 'wait error').waitFor())
  t.strictSame(await page.locator('.joins .status').allInnerTexts(), ['cancelled', '1 received'])
})

void t.test('joins and leaves, and tells a clean end from a revocation', {
  ...options
}, async (t) => {
  const { app, page, stats, problems } = await openConsole(t)
  const join = async (): Promise<void> => {
    await call(page, 'cards.watch', { input: '<b>bold</b>' })
    await page.waitForSelector('.joins [data-state=joined] .status:text-is("1 received")')
  }
  await join()
  app.websock.broadcast('cards', { title: 'news', due: DUE })
  await entry(page, 'cards.watch message').nth(1).waitFor()
  t.equal(await page.textContent('.joins .status'), '2 received')
  await page.getByRole('button', { name: 'Leave cards.watch #1' }).click()
  await until(() => stats().joins?.['cards.watch']?.ended.left === 1)

  await join()
  await app.websock.endJoins('cards')
  await entry(page, 'cards.watch completed').waitFor()
  t.equal(await page.locator('.log .warning, .joins b').count(), 0)
  await join()
  await app.websock.revoke('cards')
  t.match(await entry(page, 'cards.watch revoked').locator('.warning').innerText(), /^403 /)
  t.strictSame(await page.locator('.joins .status').allInnerTexts(), [
    'revoked', 'completed', 'left'
  ])
  t.strictSame(problems, [])
})
