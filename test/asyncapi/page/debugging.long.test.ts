import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { createProcedure, typed } from '../../../src/index.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { sendJson } from '../../helpers/client.ts'
import { startExample } from '../../helpers/example.ts'
import { startServer } from '../../helpers/server.ts'

const options = { skip: skipWithout('chromium'), timeout: 120_000 }
const procedure = createProcedure()
const procedures = {
  list: procedure.query({
    description: 'Lists <b>all</b> `letters`.',
    handler: () => [...'abcdef']
  }),
  watch: procedure.join({ message: typed(), handler: () => 'joined' }),
  read: procedure.stream({ async * handler () {} })
}

async function connect (page: Page): Promise<void> {
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')
}

async function openConsole (
  t: Test, router: Partial<typeof procedures> = procedures
): Promise<Page> {
  const { http } = await startServer(t, async (app) => {
    await app.register(asyncapi, { routePrefix: '/docs' })
    app.get('/ws', { websocketHandler: { procedures: router } })
  }, { fastify: { forceCloseConnections: true } })
  const { page } = await openPage(t, http('/docs#/channels/ws'))
  await page.setViewportSize({ width: 1400, height: 900 })
  await connect(page)
  return page
}

/** Calls a procedure with the prefilled input, and returns the text of its result. */
async function call (page: Page, path: string): Promise<string> {
  const results = page.locator(`.log li:has(strong:text-is("${path} result")) pre`)
  const earlier = await results.count()
  await page.selectOption('.composer select', `receive.${path}`)
  await page.click('.composer .primary')
  return await results.nth(earlier).innerText()
}

void t.test('lists and describes procedures, and its log follows', { ...options }, async (t) => {
  const page = await openConsole(t)
  t.strictSame(await page.locator('#results .entry').allInnerTexts(), ['list', 'watch', 'read'])
  t.equal(await page.innerText('.composer .quiet'), 'Lists <b>all</b> letters.')
  t.match(await page.innerText('[data-key="receive.list"] summary'), 'Lists <b>all</b> letters.')
  t.equal(await page.locator('.message[data-key=leave]').count(), 1, 'the document has `$leave`')

  const log = page.locator('.log')
  for (const path of ['list', 'list', 'list', 'watch', 'list']) await call(page, path)
  const { hidden, top } = await log.evaluate((list: any) =>
    ({ hidden: list.scrollHeight - list.clientHeight - list.scrollTop, top: list.scrollTop }))
  t.ok(top > 0 && hidden < 2, `${hidden} pixels are below the visible part`)

  await log.evaluate((list: any) => { list.scrollTop = 0 })
  await call(page, 'list')
  t.equal(await log.evaluate((list: any) => list.scrollTop), 0, 'it stays where it is scrolled')
})

void t.test('says that a route with only queries sends replies', { ...options }, async (t) => {
  const page = await openConsole(t, { list: procedures.list })
  t.match(await page.innerText('section:has(h2:text-is("Server to client"))'), 'only the replies')
})

void t.test('logs in to the kanban route, and calls its procedures', { ...options }, async (t) => {
  const { port } = await startExample(t, 0)
  const { page, problems } = await openPage(t, `http://127.0.0.1:${port}/docs`)
  await page.setViewportSize({ width: 1400, height: 900 })
  await page.click('.card:has-text("/ws/kanban")')
  const login = await sendJson(`http://127.0.0.1:${port}/kanban/login`, 'POST', { user: 'ann' })
  const token = await login.text()
  await page.fill('[name="auth.user"]', 'ann')
  await page.fill('[name="auth.token"]', token)
  await connect(page)
  t.match(await call(page, 'boards.list'), '"launch"')
  t.match(await call(page, 'boards.watch'), '"cards"')
  t.equal((await page.innerText('.log')).includes(token), false)
  t.strictSame(problems, [])
})
