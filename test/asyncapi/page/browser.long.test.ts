import t, { type Test } from 'tap'
import type { Page } from 'playwright-core'
import websock from '../../../src/index.ts'
import { asyncapi } from '../../../src/asyncapi/index.ts'
import { doubleClick, pressEnterTwice } from '../../example/double-click.ts'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { startExample, type ExampleServer } from '../../helpers/example.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { buildApp, listen } from '../../helpers/server.ts'

const skip = skipWithout('chromium')

/** The example server, shared by all tests. */
let started: Promise<ExampleServer> | undefined
const example = (): Promise<ExampleServer> => (started ??= startExample(t))
const MARKUP =
  '<img src=x onerror="document.title=\'owned\'"><script>document.title="owned"</script>'

async function connectConsole (page: Page): Promise<void> {
  await page.click('form .primary')
  await page.waitForSelector('.state[data-state=connected]')
}

async function sendMessage (page: Page, message: unknown): Promise<void> {
  const text = typeof message === 'string' ? message : JSON.stringify(message)
  await page.fill('.composer textarea', text)
  await page.press('.composer textarea', 'Control+Enter')
}

function received (page: Page, name: string): ReturnType<Page['locator']> {
  return page.locator(`.log [data-direction=down]:has(strong:text-is("${name}"))`)
}

void t.test('a chat works in the console', { skip, timeout: 120_000 }, async (t) => {
  const server = await example()
  const { page, problems } = await openPage(t, server.http('/docs'))
  await page.click('.card:has-text("/ws/chat/{room}")')
  await page.fill('input[name=nick]', 'ann & co')
  await page.fill('input[name=room]', 'a/b')
  t.equal(await page.textContent('.url'), server.ws('/ws/chat/a%2Fb?nick=ann%20%26%20co'))
  await connectConsole(page)
  await received(page, 'here').locator('pre:has-text("ann & co")').waitFor()

  const bob = await connect(t, server.ws('/ws/chat/a%2Fb?nick=bob'))
  await received(page, 'joined').locator('pre:has-text("bob")').waitFor()
  t.match(await page.inputValue('.composer textarea'), '"Hello!"', 'filled from the example')
  await page.click('.composer .primary')
  await received(page, 'said').locator('pre:has-text("Hello!")').waitFor()
  bob.send({ event: 'say', text: MARKUP })
  await received(page, 'said').locator('pre:has-text("<img")').waitFor()
  bob.close()
  await received(page, 'left').waitFor()
  t.equal(await page.title(), 'The example server of fastify-websock', 'no markup was run')
  t.strictSame(problems, [])
})

async function openChat (t: Test, nick: string): Promise<Page> {
  const server = await example()
  const { page } = await openPage(t, server.http('/docs#/channels/ws.chat.room'))
  await page.fill('input[name=nick]', nick)
  await page.fill('input[name=room]', 'lobby')
  return page
}

void t.test('the editor validates as the user types', { skip, timeout: 120_000 }, async (t) => {
  const page = await openChat(t, 'ann')
  await page.fill('.composer textarea', '{"event":"say","text":""}')
  t.equal(await page.textContent('.verdict'), '/text must have a length of at least 1')
  t.equal(await page.textContent('.composer .primary'), 'Send anyway')
  await page.fill('.composer textarea', '{')
  t.equal(await page.textContent('.verdict'), 'Invalid JSON')
})

void t.test('the log shows the close code', { skip, timeout: 120_000 }, async (t) => {
  const page = await openChat(t, 'ann')
  await connectConsole(page)
  await sendMessage(page, { event: 'say', text: 5 })
  await page.waitForSelector('.log [data-direction=note] >> text=closed 1008 policy violation')
  await page.waitForSelector('.state[data-state=closed]')
  t.equal(await page.textContent('.state'), 'disconnected')
})

void t.test('the log explains a rejected upgrade', { skip, timeout: 120_000 }, async (t) => {
  const page = await openChat(t, 'x'.repeat(33))
  await page.click('form .primary')
  await page.waitForSelector('.log [data-direction=note] >> text=The server rejected the upgrade')
  t.equal(await page.textContent('.state'), 'disconnected')
})

void t.test('a second click or Enter does not undo Connect or Disconnect', {
  skip, timeout: 120_000
}, async (t) => {
  const { page } = await openPage(t, (await example()).http('/docs#/channels/ws.echo'))
  for (const repeat of [doubleClick, pressEnterTwice]) {
    for (const [name, state] of [['Connect', 'connected'], ['Disconnect', 'disconnected']]) {
      const button = page.locator(`button:text-is("${name}")`)
      await repeat(button, () => page.waitForSelector(`.state:text-is("${state}")`))
      t.equal(await page.textContent('.state'), state, `${repeat.name} on ${name}`)
    }
  }
  const notes = page.locator('.log [data-direction=note] strong')
  await notes.nth(3).waitFor()
  t.strictSame(await notes.allTextContents(), [
    'connected', 'closed 1000 normal', 'connected', 'closed 1000 normal'
  ])
})

void t.test('Disconnect shows its effect while the server is unresponsive', {
  skip, timeout: 120_000
}, async (t) => {
  const proxy = await startProxy(t, (await example()).port)
  const { page } = await openPage(t, `http://127.0.0.1:${proxy.port}/docs#/channels/ws.echo`)
  await connectConsole(page)
  const resume = proxy.pause()
  await page.click('text="Disconnect"')
  t.equal(await page.textContent('.state'), 'disconnecting')
  t.ok(await page.isDisabled('.composer .primary'))
  resume()
  await page.waitForSelector('.log >> text=closed 1000 normal')

  proxy.disconnect()
  await page.click('text="Connect"')
  await page.click('text="Disconnect"')
  const note = page.locator('.log [data-direction=note]').nth(2)
  t.match(await note.textContent(), /•connection cancelled$/, 'it does not blame the credentials')
  t.equal(await page.textContent('.state'), 'disconnected')
})

void t.test('a Gossip login works in the console', { skip, timeout: 120_000 }, async (t) => {
  const server = await example()
  const url = server.http('/docs#/channels/socket/receive.authenticate')
  const { page, problems } = await openPage(t, url)
  await page.waitForSelector('.message[data-key="receive.authenticate"][open] .schema')
  await page.click('.message[data-key="receive.authenticate"] >> text=Try it')
  await connectConsole(page)
  await page.click('.composer .primary')
  await received(page, 'authenticate').locator('pre:has-text("success")').waitFor()
  await page.selectOption('.composer select', 'receive.channels.send')
  t.equal(await page.textContent('.verdict'), 'Valid')
  await page.click('.composer .primary')
  await received(page, 'channels/send').locator('pre:has-text("success")').waitFor()
  // The connection stays open while another page is shown.
  await page.click('#results >> text=players/status')
  await page.waitForSelector('.message[open][data-key="receive.players.status"]')
  await page.click('#title')
  await page.goBack()
  await page.waitForSelector('.state[data-state=connected]')
  await page.click('text="Disconnect"')
  await page.waitForSelector('.log [data-direction=note] >> text=closed 1000 normal')
  t.strictSame(problems, [])
})

void t.test('raw channels accept text and bytes', { skip, timeout: 120_000 }, async (t) => {
  const server = await example()
  const url = server.http('/docs#/channels/ws.connection_timer.name')
  const { page, problems } = await openPage(t, url)
  await page.fill('input[name=name]', '')
  t.equal(await page.textContent('.url'), server.ws('/ws/connection_timer'))
  await connectConsole(page)
  await sendMessage(page, 'request_timer')
  await received(page, 'text').locator('pre:has-text("Connected to /ws/connection_timer for ")')
    .waitFor()
  await page.goto(server.http('/docs#/channels/ws.echo/receive.binary'))
  await page.click('.message[open] >> text=Try it')
  await connectConsole(page)
  await page.fill('.composer textarea', '00 f')
  t.match(await page.textContent('.verdict'), 'hexadecimal')
  await sendMessage(page, '00 ff')
  await received(page, 'binary').locator('pre:text-is("00 ff")').waitFor()
  t.strictSame(problems, [])
})

void t.test('renders no text as markup', { skip, timeout: 120_000 }, async (t) => {
  const { app } = buildApp(t, { fastify: { routerOptions: { maxParamLength: 500 } } })
  await app.register(websock)
  await app.register(asyncapi, {
    info: {
      title: MARKUP,
      version: MARKUP,
      description: MARKUP,
      contact: { name: MARKUP, url: 'javascript:document.title="owned"' },
      license: { name: MARKUP, url: 'https://example.com/"onmouseover="x' }
    },
    tags: [{ name: 'x', description: MARKUP }],
    routePrefix: '/docs'
  })
  const text = { type: 'string', description: MARKUP, default: MARKUP, enum: [MARKUP] }
  const Odd = {
    $id: 'x',
    type: 'object',
    title: MARKUP,
    description: MARKUP,
    properties: { [MARKUP]: text, event: { const: MARKUP } },
    required: ['event'],
    examples: [{ event: MARKUP }]
  }
  app.get('/:odd/*', {
    schema: {
      summary: MARKUP,
      description: `${MARKUP}\n\n\`${MARKUP}\``,
      tags: [MARKUP, 'x'],
      params: { type: 'object', properties: { odd: { type: 'string', enum: [MARKUP] } } },
      querystring: { type: 'object', properties: { q: { type: 'string', examples: [MARKUP] } } },
      websocket: { receive: Odd, send: Odd }
    },
    websocketHandler: {
      handleIn: (_message: unknown, _state: unknown, ws: any) => ws.push({ event: MARKUP })
    }
  } as never)
  const { http } = await listen(app)
  const { page, problems } = await openPage(t, http('/docs'))
  await page.waitForSelector('.card')
  t.equal(await page.locator('a[href^="javascript:" i]').count(), 0)
  for (const hash of [
    '#/channels/odd', '#/schemas/x', `#/${encodeURIComponent(MARKUP)}/%E0%A4%A`
  ]) {
    await page.goto(http(`/docs${hash}`))
    await page.waitForSelector('h1')
    t.equal(await page.locator('img, main script, nav script').count(), 0, hash)
  }
  await page.goto(http('/docs'))
  await page.click('.card')
  await page.waitForSelector('.message > summary')
  for (const message of await page.locator('.message > summary').all()) await message.click()
  await page.click('text=Try it')
  await connectConsole(page)
  await page.click('.composer .primary')
  await page.locator('.log [data-direction=down] pre').waitFor()
  t.equal(await page.locator('img, main script, nav script').count(), 0)
  t.equal(await page.title(), MARKUP, 'the title of the document, which no script has changed')
  t.strictSame(problems, [])
})

void t.test('search works with the keyboard', { skip, timeout: 120_000 }, async (t) => {
  const server = await example()
  const { page, problems } = await openPage(t, server.http('/docs'))
  await page.waitForSelector('.card')
  await page.keyboard.press('/')
  await page.keyboard.type('tells sent_at')
  t.equal(await page.locator('#results .entry').count(), 0, 'fields of payloads are not searched')
  await page.fill('#search', 'tells/send')
  t.equal(await page.locator('#results .entry').count(), 2)
  await page.keyboard.press('ArrowDown')
  await page.keyboard.press('ArrowDown')
  await page.keyboard.press('Enter')
  await page.waitForSelector('.message[open][data-key="receive.tells.send"]')
  t.match(page.url(), '#/channels/socket/receive.tells.send')
  await page.fill('#search', 'no such thing')
  await page.waitForSelector('#results >> text=No results.')
  t.strictSame(problems, [])
})

void t.test('the page fits a phone screen', { skip, timeout: 120_000 }, async (t) => {
  const server = await example()
  const { page, problems } = await openPage(t, server.http('/docs'))
  await page.setViewportSize({ width: 360, height: 640 })
  for (const hash of ['#/', '#/channels/socket/receive.tells.send', '#/channels/ws.chat.room']) {
    await page.goto(server.http(`/docs${hash}`))
    await page.waitForSelector('h1')
    const fits = await page.evaluate('document.documentElement.scrollWidth <= innerWidth')
    t.ok(fits, `${hash} does not scroll sideways`)
  }
  await page.click('[data-for=console]')
  t.ok(await page.isVisible('.console'))
  t.notOk(await page.isVisible('#nav'))
  await page.click('#menu')
  t.ok(await page.isVisible('#nav'))
  await page.keyboard.press('Escape')
  t.notOk(await page.isVisible('#nav'))
  t.strictSame(problems, [])
})
