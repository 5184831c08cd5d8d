// What the recipe's page does with the messages and closes of its route.
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { skipOnWindows, skipWithout } from '../../helpers/browser.ts'
import { sendJson } from '../../helpers/client.ts'
import { createProject, eventually, openScoreboard, startNode } from './plain-clients.ts'

const skip = skipOnWindows('Installing with symlinks') || skipWithout('chromium')

const CONTROLS = `
  app.post('/broadcast', async ({ body }) => app.websock.broadcast('total lobby', body) ?? '')
  app.post('/close', async ({ body }) => {
    for (const { ref } of app.websock.connections) ref.close(body.code)
    return ''
  })
  app.post('/replace', async () => {
    for (const { ref } of app.websock.connections) await ref.replace()
    return ''
  })`

void t.test('an idle page keeps its connection by pinging', { skip }, async (t) => {
  let echoes = 0
  const { board } = await start(t, async (page) => {
    await page.clock.install()
    await page.clock.pauseAt(Date.now() + 3_600_000)
    await page.exposeFunction('countEcho', () => { echoes++ })
    await page.addInitScript(`window.WebSocket = class extends WebSocket {
      constructor (...args) {
        super(...args)
        this.addEventListener('message', ({ data }) => data === '\\u0080' && countEcho())
      }
    }`)
  })
  for (const count of [1, 2, 3]) {
    await board.page.clock.runFor(10_000)
    await eventually(() => echoes === count)
  }
  t.equal(board.countSockets(), 1)
  t.equal(await board.readStatus(), 'Live')
  t.strictSame(board.errors, [])
})

void t.test('the page ignores an older score, except after a reconnect', { skip }, async (t) => {
  const { board, post } = await start(t)
  await board.page.evaluate(`
    window.totals = []
    new MutationObserver((changes) => {
      totals.push(...changes.map(({ addedNodes }) => addedNodes[0].textContent))
    }).observe(document.getElementById('total'), { childList: true })`)
  for (const version of [2, 1, 3]) await post('/broadcast', { version, total: version })
  await eventually(async () => await board.readTotal() === 3)
  t.strictSame(await board.page.evaluate('totals.filter((total) => total !== "0")'), ['2', '3'])

  // The database has version 0, as after the restore of a backup.
  await post('/close', { code: 1012 })
  await eventually(async () => await board.readTotal() === 0)
})

void t.test('the page tries a new token after each rejection of a login', { skip }, async (t) => {
  const { board, post } = await start(t)
  for (const sockets of [2, 3]) {
    await post('/close', { code: 4401 })
    await eventually(() => board.countSockets() === sockets)
    await eventually(async () => await board.readStatus() === 'Live')
  }
  t.strictSame(board.errors, [])
})

void t.test('the page stops when its connection is replaced', { skip }, async (t) => {
  const { board, post } = await start(t)
  await post('/replace', {})
  await eventually(async () => await board.readStatus() === 'A newer connection has taken over')
  t.equal(board.countSockets(), 1)
  t.strictSame(board.errors, [])
})

async function start (t: Test, prepare = async (_page: Page) => {}) {
  const { port } = await startNode(t, createProject(t, CONTROLS))
  const board = await openScoreboard(t, port, { prepare })
  await eventually(async () => await board.readStatus() === 'Live')

  async function post (path: string, body: object): Promise<void> {
    const response = await sendJson(`http://127.0.0.1:${port}${path}`, 'POST', body)
    t.equal(response.status, 200)
  }
  return { board, post }
}
