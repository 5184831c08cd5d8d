import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startServer } from '../../helpers/server.ts'
import { addBoardRoute } from '../board-route.ts'

const options = { skip: skipWithout('chromium'), timeout: 120_000 }

const WITH_REF = { type: 'object', properties: { ref: { type: 'string' } }, required: ['ref'] }
const EDITOR = '.composer textarea'

async function openDocs (t: Test, hash: string) {
  const { http } = await startServer(t, async (app) => {
    await app.register(asyncapi, { routePrefix: '/docs' })
    await addBoardRoute(app)
    app.get('/asking', {
      schema: { websocket: { receive: { title: 'hello' }, send: WITH_REF, answer: WITH_REF } },
      websocketHandler: {
        async init (_args: unknown, ws: any) {
          await ws.ask({})
          return ws.ok({})
        },
        handleIn () {}
      }
    } as never)
  }, { level: 'silent', fastify: { forceCloseConnections: true } })
  return await openPage(t, http(`/docs${hash}`))
}

/** Clicks the link to a message in the menu, and waits until the page shows that message. */
async function select (page: Page, hash: string): Promise<void> {
  await page.click(`#results a[href="${hash}"]`)
  await page.waitForSelector(`#results a[href="${hash}"][aria-current=page]`)
}

async function connect (page: Page): Promise<void> {
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')
}

async function calledProcedure (page: Page): Promise<string> {
  return JSON.parse(await page.inputValue(EDITOR)).$call
}

void t.test('the editor follows the procedure that is selected in the menu', {
  ...options
}, async (t) => {
  const { page, problems } = await openDocs(t, '#/channels/board/receive.cards.plan')
  await page.waitForSelector(EDITOR)
  t.equal(await calledProcedure(page), 'cards.plan')

  await select(page, '#/channels/board/receive.cards.get')
  await connect(page)
  await page.click('.composer .primary')
  await page.waitForSelector('.log strong:text-is("cards.get result")')

  await page.selectOption('.composer select', 'receive.cards.plan')
  await select(page, '#/channels/board/receive.cards.get')
  t.equal(await calledProcedure(page), 'cards.get', 'also if the menu has marked it already')
  t.strictSame(problems, [])
})

void t.test('the menu keeps an edit until it is sent', { ...options }, async (t) => {
  const { page } = await openDocs(t, '#/channels/board/receive.cards.get')
  const edited = JSON.stringify({ $call: 'cards.get', input: { title: 'mine' } })
  await page.fill(EDITOR, edited)
  await select(page, '#/channels/board/receive.cards.plan')
  t.equal(await page.inputValue(EDITOR), edited)

  await connect(page)
  await page.click('.composer .primary')
  await select(page, '#/channels/board/receive.cards.get')
  t.equal(await page.inputValue(EDITOR), edited, 'its own link does not reset it')
  await select(page, '#/channels/board/receive.cards.plan')
  t.equal(await calledProcedure(page), 'cards.plan')
})

void t.test('the menu keeps the answer to a pending question', { ...options }, async (t) => {
  const { page, problems } = await openDocs(t, '#/channels/asking')
  await connect(page)
  await page.waitForSelector('.log li:has-text("\\"ref\\"")')
  const answer = await page.inputValue(EDITOR)

  const links = await page.locator('#results .entry[href*="/asking/"]').all()
  t.equal(links.length, 3)
  for (const link of links) {
    await select(page, (await link.getAttribute('href'))!)
    t.equal(await page.inputValue(EDITOR), answer)
  }
  t.strictSame(problems, [])
})
