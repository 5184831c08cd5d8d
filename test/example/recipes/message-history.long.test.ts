import t from 'tap'
import type { Page } from 'playwright-core'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { bundle, servePage } from '../../helpers/browser/bundle.ts'
import { apiOf, joinRoom, openClient, type AnyClient } from '../../helpers/client/open-client.ts'
import { createNetwork, startPlugin, type PluginSetup } from '../../helpers/example/plugins.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const GUIDE = 'example/recipes/unsent-messages.md'
const LOBBY = { room: 'lobby' }
const skip = skipWithout('chromium')

const script = bundle(
  ['[client.ts]', '[outbox.ts]', '[page.ts]']
    .map((name) => findCodeBlock(GUIDE, name).replace(/^import .* from '\.\/.*\n/gm, ''))
    .join('')
)

/** Starts the guide's server and page behind a proxy, and a client that watches the room. */
async function start (t: Teardown, websock: PluginSetup['websock'] = {}) {
  const prepare = servePage(findCodeBlock(GUIDE, '```html'), script)
  const server = await startPlugin(t, 'recipes/message-history', { websock, prepare })
  const proxy = await startProxy(t, server.port)
  const watcher = openClient(t, server.url('/ws/rooms?nick=watcher'))
  const room = await joinRoom(watcher, LOBBY)
  const received = () => room.messages.map(({ nick, text }) => `${nick}: ${text}`)

  return {
    server,
    proxy,
    watcher,
    pageUrl: (nick: string) => `http://127.0.0.1:${proxy.port}/?nick=${nick}`,
    socketUrl: (nick: string) => `ws://127.0.0.1:${proxy.port}/ws/rooms?nick=${nick}`,
    async receivedAfter (last: string): Promise<string[]> {
      await until(() => received().includes(last), last)
      return received()
    }
  }
}

const say = (client: AnyClient, text: string, options: object = {}): Promise<unknown> =>
  apiOf(client).say({ room: 'lobby', text }, { retry: true, ...options })

async function type (page: Page, text: string): Promise<void> {
  await page.fill('input', text)
  await page.press('input', 'Enter')
}

const itemsOf = (page: Page, list: string) => page.locator(`${list} li`).allTextContents()

void t.test('the page sends one copy when Enter is pressed three times offline', {
  skip
}, async (t) => {
  const { proxy, watcher, pageUrl } = await start(t)
  const { page } = await openPage(t, pageUrl('ann'))
  proxy.disconnect()
  await say(watcher, 'missed')
  await type(page, 'hello')
  await page.press('input', 'Enter')
  await page.press('input', 'Enter')
  t.strictSame(await itemsOf(page, '#unsent'), ['hello'])

  proxy.reconnect()
  await page.waitForSelector('#unsent:empty', { state: 'attached' })
  await page.getByText('ann: hello').waitFor()
  t.strictSame(await itemsOf(page, '#messages'), ['watcher: missed', 'ann: hello'])
})

void t.test('the page resends an unacknowledged message after a reload, without a duplicate', {
  skip
}, async (t) => {
  const { proxy, pageUrl, receivedAfter } = await start(t)
  const { page } = await openPage(t, pageUrl('ann'))
  await type(page, 'one')
  await page.getByText('ann: one').waitFor()
  proxy.isMute = true
  await type(page, 'two')
  await receivedAfter('ann: two')
  t.strictSame(await itemsOf(page, '#unsent'), ['two'])

  proxy.isMute = false
  await page.reload()
  await type(page, 'three')
  await page.waitForSelector('#unsent:empty', { state: 'attached' })
  t.strictSame(await receivedAfter('ann: three'), ['ann: one', 'ann: two', 'ann: three'])
})

void t.test("the page does not send one user's unsent message as the next user", {
  skip
}, async (t) => {
  const { proxy, pageUrl, receivedAfter } = await start(t)
  const { page } = await openPage(t, pageUrl('ann'))
  proxy.disconnect()
  await type(page, 'I quit')
  await page.goto('about:blank')
  proxy.reconnect()

  await page.goto(pageUrl('bob'))
  await type(page, 'hello')
  t.strictSame(await receivedAfter('bob: hello'), ['bob: hello'])

  await page.goto(pageUrl('ann'))
  t.strictSame(await receivedAfter('ann: I quit'), ['bob: hello', 'ann: I quit'])
})

for (const [kind, length] of [['an invalid', 2001], ['an oversized', 20_000]] as const) {
  void t.test(`the page reports ${kind} message, and does not resend it after a reload`, {
    skip
  }, async (t) => {
    const { pageUrl, receivedAfter } = await start(t, { maxMessageBytes: 16_384 })
    const { page } = await openPage(t, pageUrl('ann'))
    await type(page, 'x'.repeat(length))
    await type(page, 'short')
    await page.waitForSelector('#unsent >> text=failed')
    await receivedAfter('ann: short')

    await page.reload()
    await type(page, 'reloaded')
    await page.waitForSelector('#unsent:empty', { state: 'attached' })
    t.strictSame(await receivedAfter('ann: reloaded'), ['ann: short', 'ann: reloaded'])
  })
}

void t.test('delivers a backlog that exceeds the rate limit', async (t) => {
  const { socketUrl, receivedAfter } = await start(t, { rateLimit: { messages: 5 } })
  const ann = openClient(t, socketUrl('ann'))
  const texts = Array.from({ length: 20 }, (_, index) => `${index}`)
  await Promise.all(texts.map((text) => say(ann, text)))
  t.strictSame(await receivedAfter('ann: 19'), texts.map((text) => `ann: ${text}`))
})

void t.test('acknowledges a retried message after a broker outage', async (t) => {
  const network = createNetwork()
  const { socketUrl, watcher, receivedAfter } = await start(t, { engine: network.createEngine() })
  await say(openClient(t, socketUrl('ann')), 'hello', { ref: 'first' })
  // More than a join replays, so that the reloaded page does not see its own message.
  for (let index = 0; index < 60; index++) await say(watcher, `${index}`)
  const reloaded = openClient(t, socketUrl('ann'))
  const room = await joinRoom(reloaded, LOBBY)

  network.goDown()
  const retry = say(reloaded, 'hello', { ref: 'first' })
  await until(() => reloaded.getSnapshot().status !== 'open' || room.joins.length > 1)
  network.goUp()

  t.equal(await retry, undefined)
  await say(reloaded, 'last')
  const fromAnn = (await receivedAfter('ann: last')).filter((text) => text.startsWith('ann'))
  t.strictSame(fromAnn, ['ann: hello', 'ann: last'])
})

void t.test('loses no acknowledged message when a node dies during a broker outage', async (t) => {
  const network = createNetwork()
  const { server, receivedAfter } = await start(t, { engine: network.createEngine() })
  const engine = network.createEngine()
  const doomed = await startPlugin(t, 'recipes/message-history', { websock: { engine } })
  const proxy = await startProxy(t, doomed.port)
  const ann = openClient(t, `ws://127.0.0.1:${proxy.port}/ws/rooms?nick=ann`)
  await say(ann, 'one')

  // This node never reaches the broker again, so whatever it buffers is lost.
  network.goDown(engine)
  proxy.targetPort = server.port
  await say(ann, 'two')
  await say(ann, 'three')

  t.strictSame(await receivedAfter('ann: three'), ['ann: one', 'ann: two', 'ann: three'])
})
