import { join } from 'node:path'
import { buildSync } from 'esbuild'
import Fastify, { type RouteShorthandOptionsWithHandler } from 'fastify'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startProxy } from '../helpers/proxy.ts'
import { listen } from '../helpers/server.ts'
import { untilAnswered } from '../helpers/until.ts'
import { readPage, ROOT } from './pages.ts'

// Runs the chat of the React guide in Chromium, against the first route of the Rooms guide.

const skip = skipWithout('chromium')
const blocks = new Map([
  ...namedBlocksOf('docs/guides/react.md'),
  ...namedBlocksOf('docs/guides/rooms.md')
])

// The folder is inside the repository, so its files can import the package and its dependencies.
const folder = t.testdir(Object.fromEntries(blocks))
const [bundle] = buildSync({
  entryPoints: [join(folder, 'main.tsx')],
  bundle: true,
  jsx: 'automatic',
  write: false
}).outputFiles

function namedBlocksOf (page: string): Array<[name: string, code: string]> {
  return [...readPage(page).matchAll(/^```tsx? \[(.+)\]\n([^]*?\n)```$/gm)]
    .map(([, name = '', code = '']) => [name, code])
}

/** Loads the route of the Rooms guide, with the two functions that the guide only declares. */
function loadRoomsRoute (): RouteShorthandOptionsWithHandler {
  const outfile = join(folder, 'rooms.cjs')
  buildSync({
    entryPoints: [join(folder, 'rooms.ts')],
    format: 'cjs',
    outfile,
    banner: { js: 'const authenticate = () => "ann", loadRoom = async (title) => ({ title });' }
  })
  return require(outfile).roomsRoute
}

async function openChat (t: Test) {
  const app = Fastify({ forceCloseConnections: true })
  t.teardown(() => app.close())
  await app.register(require(ROOT))
  app.get('/ws/rooms', loadRoomsRoute())
  app.get('/main.js', (_request, reply) => reply.type('text/javascript').send(bundle?.text))
  app.get('/', (_request, reply) => {
    return reply.type('text/html').send('<div id="root"></div><script src="/main.js"></script>')
  })
  const network = await startProxy(t, (await listen(app)).port)
  const { page } = await openPage(t, `http://127.0.0.1:${network.port}/`)
  await page.waitForSelector('[role=status]:text-is("open")')

  async function goOffline (): Promise<void> {
    network.disconnect()
    await page.waitForSelector('[role=status]:not(:text-is("open"))')
  }
  return { page, goOffline, goOnline: () => network.reconnect() }
}

async function say (page: Page, text: string): Promise<void> {
  await page.getByLabel('Message').fill(text)
  await page.keyboard.press('Enter')
}

async function shows (t: Test, page: Page, expected: string[]): Promise<void> {
  const isExpected = (lines: string[]): boolean => lines.join('\n') === expected.join('\n')
  const lines = await untilAnswered(() => page.locator('li').allTextContents(), isExpected)
  t.strictSame(lines, expected)
}

void t.test('the guide shows the hooks of the inbox', async (t) => {
  for (const name of ['hooks.ts', 'use-outbox.ts']) {
    t.equal(blocks.get(name), readPage(`example/inbox/web/${name}`), name)
  }
})

void t.test('with a URL without a query, a reconnect stays in the room', { skip }, async (t) => {
  const { page, goOffline, goOnline } = await openChat(t)
  await say(page, 'one')
  await shows(t, page, ['ann: one'])
  await goOffline()
  goOnline()
  await say(page, 'two')
  await shows(t, page, ['ann: one', 'ann: two'])
})

void t.test('pressing Enter three times offline sends one message', { skip }, async (t) => {
  const { page, goOffline, goOnline } = await openChat(t)
  await goOffline()
  await say(page, 'hello')
  await page.keyboard.press('Enter')
  await page.keyboard.press('Enter')
  await page.keyboard.type('the next line')
  await shows(t, page, ['hello (sending)'])

  goOnline()
  await shows(t, page, ['ann: hello'])
  t.equal(await page.getByLabel('Message').inputValue(), 'the next line')
})

void t.test('an unsent message survives a visit to another screen', { skip }, async (t) => {
  const { page, goOffline, goOnline } = await openChat(t)
  await goOffline()
  await say(page, 'I am late')
  await page.getByLabel('Room').selectOption('support')
  await shows(t, page, [])

  goOnline()
  await page.getByLabel('Room').selectOption('lobby')
  await shows(t, page, ['ann: I am late'])
})

void t.test('a rejected message stays on the page with the reason', { skip }, async (t) => {
  const { page } = await openChat(t)
  const text = 'x'.repeat(501)
  await say(page, text)
  await shows(t, page, [`${text} (failed: message/text must NOT have more than 500 characters)`])
})
