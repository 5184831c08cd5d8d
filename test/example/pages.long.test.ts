import t, { type Test } from 'tap'
import type { FrameLocator, Page } from 'playwright-core'
import manifest from '../../package.json' with { type: 'json' }
import { startRedis } from '../helpers/brokers.ts'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { startExample, type ExampleServer } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'

const skip = skipWithout('chromium')

let started: Promise<ExampleServer> | undefined
const example = (): Promise<ExampleServer> => (started ??= startExample(t))

/** Opens a page whose time passes only through `page.clock`. */
async function openFrozenPage (t: Test, url: string): Promise<Page> {
  const { page } = await openPage(t, 'about:blank')
  await page.clock.install({ time: 0 })
  await page.clock.pauseAt(Date.now())
  await page.goto(url)
  return page
}

async function untilState (page: Page, name: string): Promise<void> {
  await page.waitForSelector(`#state[data-state="${name}"]`)
}

/** The state `waiting` can be too short to see, but its label stays until the reconnect. */
async function untilOffline (page: Page): Promise<void> {
  await page.waitForSelector('#state >> text=offline')
}

async function say (page: Page, ...said: string[]): Promise<void> {
  for (const text of said) {
    await page.fill('#text', text)
    await page.press('#text', 'Enter')
  }
}

const textsOf = (page: Page, list: string): Promise<string[]> =>
  page.locator(`${list} .text`).allTextContents()

/** Waits for the last of these messages, and asserts that the page shows exactly these. */
async function shows (t: Test, page: Page, ...all: string[]): Promise<void> {
  await page.waitForSelector(`#messages .text >> text="${all.at(-1)}"`)
  await page.waitForSelector('#waiting:empty', { state: 'attached' })
  t.strictSame(await textsOf(page, '#messages'), all)
}

void t.test('the start page leads with a live connection timer', { skip }, async (t) => {
  const { page, problems } = await openPage(t, (await example()).http('/'))
  const timer = page.locator('iframe').first().contentFrame()
  await timer.locator('#state[data-state=open]').waitFor()
  await timer.locator('#request').click()
  t.match(await timer.getByText('Connected to').textContent(), /connection_timer\/ann for \d+s\.$/)
  t.strictSame(problems, [])
})

void t.test('the start page replays what Bob missed while he was offline', { skip }, async (t) => {
  const { page, problems } = await openPage(t, (await example()).http('/'))
  const [ann, bob] = ['Ann', 'Bob'].map((name) => page.frameLocator(`iframe[title^=${name}]`)) as
    [FrameLocator, FrameLocator]
  const texts = async (list: string): Promise<string[]> =>
    bob.locator(`${list} .text`).allTextContents()
  for (const frame of [ann, bob]) await frame.locator('#state[data-state=open]').waitFor()
  await bob.locator('#cut').click()
  await bob.locator('#state >> text="offline"').waitFor()
  await ann.locator('#send').click()
  await bob.locator('#send').click()
  await ann.locator('#messages >> text="Bob, are you there?"').waitFor()
  t.strictSame([await texts('#messages'), await texts('#waiting')], [[], ['I was in a tunnel.']])
  await bob.locator('#reconnect').click()
  await ann.locator('#messages >> text="I was in a tunnel."').waitFor()
  await bob.locator('#waiting:empty').waitFor({ state: 'attached' })
  t.strictSame(await texts('#messages'), ['Bob, are you there?', 'I was in a tunnel.'])
  t.strictSame(problems, [])
  const { version } = manifest
  await page.waitForSelector(`text="fastify-websock ${version}"`)
  for (const href of ['/docs', '/metrics', '/answer', '/chat', '/connection-timer', '/gossip']) {
    t.equal((await fetch((await example()).http(href))).status, 200)
    t.equal(await page.locator(`a[href="${href}"]`).count(), 1, href)
  }
})

void t.test('no page says "offline" before an attempt has failed', { skip }, async (t) => {
  const server = await example()
  for (const path of ['/answer', '/chat?nick=ann', '/connection-timer', '/gossip']) {
    const page = await openFrozenPage(t, 'about:blank')
    // A socket that never opens keeps the page in each attempt until it times out.
    await page.addInitScript('window.WebSocket = class { close () {} }')
    await page.goto(server.http(path))
    if (path === '/answer') {
      await page.fill('#prompt', 'Why?')
      await page.press('#prompt', 'Enter')
    }
    await untilState(page, 'connecting')
    t.equal(await page.textContent('#state'), 'connecting …', path)
    await page.clock.runFor(15_000)
    await untilState(page, 'connecting')
    t.match(await page.textContent('#state'), /^offline/, `${path}, in its second attempt`)
  }
})

void t.test('each page reports a dead network within 30 s', { skip }, async (t) => {
  const proxy = await startProxy(t, (await example()).port)
  const at = `http://127.0.0.1:${proxy.port}`
  for (const [path, words] of [
    ['/chat?nick=ann&room=dead', 'offline'], ['/connection-timer', 'offline'],
    ['/gossip', 'offline'], ['/answer', 'offline: the rest follows after reconnecting']
  ] as const) {
    const page = await openFrozenPage(t, at + path)
    if (path === '/answer') {
      // The model waits for a confirmation, so the connection stays open.
      await page.fill('#prompt', 'Delete the unused files')
      await page.press('#prompt', 'Enter')
      await page.waitForSelector('#confirm')
    }
    await untilState(page, 'open')
    if (path.startsWith('/chat')) {
      // A reply to a join that is still in flight would restart the wait for a ping.
      await say(page, 'hello')
      await shows(t, page, 'hello')
    }
    proxy.isClosed = true
    proxy.blackHole()
    await page.clock.runFor(30_000)
    t.equal(await page.textContent('#state'), words, path)
    proxy.isClosed = false
  }
})

void t.test('the timer page shows responses and alerts, also after a server restart', {
  skip
}, async (t) => {
  const server = await startExample(t)
  const proxy = await startProxy(t, server.port)
  const url = `http://127.0.0.1:${proxy.port}/connection-timer?name=b%2F%C3%A9&everyMs=300`
  const { page, problems } = await openPage(t, url)
  t.equal(await page.inputValue('[name=name]'), 'b/é')
  const ask = async (count: number): Promise<void> => {
    await untilState(page, 'open')
    await page.click('#request')
    for (const words of ['Connected to', 'Alert for']) {
      const line = `↓ ${words} \\/ws\\/connection_timer\\/b%2F%C3%A9 [a-z]+ \\d+s\\.$`
      await page.waitForSelector(`#log >> text=/${line}/ >> nth=${count - 1}`)
    }
  }
  await ask(1)
  t.strictSame(problems, [])
  await server.stop()
  await untilOffline(page)
  proxy.targetPort = (await startExample(t)).port
  await ask(2)
})

const PHONE = { width: 360, height: 640 }

void t.test('each page fits a phone, and its heading comes first', { skip }, async (t) => {
  const server = await example()
  const { page } = await openPage(t, server.http('/'))
  await page.setViewportSize(PHONE)
  for (const path of ['/', '/chat?nick=ann', '/connection-timer', '/answer', '/gossip']) {
    await page.goto(server.http(path))
    const top = async (selector: string): Promise<number> =>
      (await page.locator(selector).first().boundingBox())?.y ?? NaN
    t.ok(await top('h1') < await top('iframe, .scroller, #ask'), path)
    t.ok(await page.evaluate('document.documentElement.scrollWidth') as number <= PHONE.width, path)
  }
})

void t.test('the chat page keeps its input and the last message in view', { skip }, async (t) => {
  const { page, problems } = await openPage(t, (await example()).http('/chat'))
  await page.setViewportSize(PHONE)
  await page.fill('[name=nick]', 'vic')
  await page.click('#join')
  for (let i = 0; i < 15; i++) {
    await say(page, `message ${i}`)
    const last = page.locator(`#messages >> text="message ${i}"`)
    for (const element of [last, page.locator('#text')]) {
      const { y, height } = await element.boundingBox() ?? { y: NaN, height: NaN }
      t.ok(y >= 0 && y + height <= PHONE.height)
    }
  }
  t.strictSame(problems, [])
})

void t.test('the chat page recovers missed messages, or reports the loss', { skip }, async (t) => {
  const server = await example()
  const proxy = await startProxy(t, server.port)
  const bob = await connect(t, server.ws('/ws/chat/kept?nick=bob'))
  let said = 0
  const bobSays = async (count: number): Promise<void> => {
    for (const end = said + count; said < end;) bob.send({ event: 'say', text: `${++said}` })
    while (!String(await bob.next()).includes(`"text":"${said}"`));
  }
  await bobSays(1)
  const { page } = await openPage(t, `http://127.0.0.1:${proxy.port}/chat?room=kept&nick=ann`)
  const shown = (first: number): Promise<void> =>
    shows(t, page, ...Array.from({ length: said - first + 1 }, (_, n) => `${first + n}`))
  const sendWhileOffline = async (count: number): Promise<void> => {
    proxy.disconnect()
    await bobSays(count)
    proxy.reconnect()
  }
  const isMissing = (): Promise<number> => page.locator('#messages >> text=/missing/').count()
  await shown(1)
  await sendWhileOffline(5)
  await shown(1)
  await page.reload()
  await shown(1)
  t.equal(await isMissing(), 0)
  await sendWhileOffline(51)
  await page.waitForSelector(`#messages .text >> text="${said}"`)
  t.equal(await isMissing(), 1)
  await page.reload()
  await shown(said - 49)
})

void t.test('the chat page delivers each message once across disconnects and reloads', {
  skip
}, async (t) => {
  const server = await example()
  const proxy = await startProxy(t, server.port)
  // Otherwise the page could give up its muted connection before it has sent the message.
  const page = await openFrozenPage(t, `http://127.0.0.1:${proxy.port}/chat?room=said&nick=ann`)
  await untilState(page, 'open')
  const bob = await connect(t, server.ws('/ws/chat/said?nick=bob'))
  proxy.isMute = true
  await say(page, '1')
  while (!String(await bob.next()).includes('"text":"1"'));
  t.strictSame(await textsOf(page, '#waiting'), ['1'], 'delivered, but not acknowledged')
  proxy.isMute = false
  proxy.cut()
  await page.clock.resume()
  await page.reload()
  await shows(t, page, '1')
  proxy.disconnect()
  await untilOffline(page)
  await say(page, '2', '3')
  t.strictSame(await textsOf(page, '#waiting'), ['2', '3'], 'there is no network')
  proxy.reconnect()
  await shows(t, page, '1', '2', '3')
  await page.reload()
  await shows(t, page, '1', '2', '3')
})

void t.test('the chat page shows each message once after Redis has lost its data', {
  skip: skip || skipWithout('redis-server')
}, async (t) => {
  const redis = await startRedis(t)
  const server = await startExample(t, 0, { REDIS_URL: `redis://127.0.0.1:${redis.port}` })
  const { page } = await openPage(t, server.http('/chat?room=redis&nick=ann'))
  await untilState(page, 'open')
  await say(page, '1')
  await shows(t, page, '1')
  await redis.kill()
  await say(page, '2')
  await page.waitForSelector('#waiting .text >> text="2"')
  await redis.start()
  await shows(t, page, '1', '2')
  await say(page, '3')
  await shows(t, page, '1', '2', '3')
})

void t.test('a restart with Redis keeps the history and the unsent messages of the chat page', {
  skip: skip || skipWithout('redis-server')
}, async (t) => {
  const variables = { REDIS_URL: `redis://127.0.0.1:${(await startRedis(t)).port}` }
  const server = await startExample(t, 0, variables)
  const proxy = await startProxy(t, server.port)
  const { page } = await openPage(t, `http://127.0.0.1:${proxy.port}/chat?nick=ann`)
  await untilState(page, 'open')
  await say(page, 'before')
  await shows(t, page, 'before')

  t.equal(await server.stop(), 0)
  await untilOffline(page)
  await say(page, 'during')
  t.strictSame(await textsOf(page, '#waiting'), ['during'])

  proxy.targetPort = (await startExample(t, 0, variables)).port
  await shows(t, page, 'before', 'during')
  t.equal(await page.locator('#messages >> text=/missing/').count(), 0, 'the join has recovered')
})

void t.test('each page links to its source code', { skip }, async (t) => {
  const server = await example()
  for (const [path, name] of [
    ['/connection-timer', 'connection-timer.ts'], ['/chat', 'chat.ts'], ['/answer', 'answer.ts'],
    ['/gossip', 'gossip.ts']
  ] as const) {
    const { page, problems } = await openPage(t, server.http(path))
    const hrefs = await page.locator('a[href^="/code/"], a[href^="/pages/"]')
      .evaluateAll((links: any[]) => links.map(({ href }) => href as string))
    t.ok(hrefs.some((href) => href.endsWith(`/${name}`)))
    for (const href of hrefs) {
      const answer = await fetch(href)
      t.equal(answer.status, 200, href)
      t.match(answer.headers.get('content-type'), /^text\/(plain|javascript)/)
    }
    t.strictSame(problems, [])
  }
})

void t.test('the chat page shows HTML in a message as text', { skip }, async (t) => {
  const server = await example()
  const open = (nick: string) => openPage(t, server.http(`/chat?room=markup&nick=${nick}`))
  const [ann, bob] = [await open('ann'), await open('bob')]
  for (const { page } of [ann, bob]) await untilState(page, 'open')
  await ann.page.waitForSelector('#here >> text=bob')
  const markup = 'hello <b>bold</b><img src=x onerror=alert(1)>'
  await say(bob.page, markup)
  for (const { page } of [ann, bob]) {
    await page.waitForSelector(`#messages .message .text >> text="${markup}"`)
    t.equal(await page.locator('#messages b, #messages img').count(), 0, 'it creates no element')
  }
  t.equal(await bob.page.locator('#messages .message[data-own=true]').count(), 1)
  t.equal(await ann.page.locator('#messages .message[data-own=true]').count(), 0)
  t.strictSame([...ann.problems, ...bob.problems], [])

  await bob.page.close()
  await ann.page.waitForSelector('#here >> text=bob', { state: 'detached' })
})
