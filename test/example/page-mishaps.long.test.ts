// The pages without a bundler, after wrong addresses, double clicks, lost replies and restarts.
import type { Page, Route } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startExample } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'
import { until, untilAnswered } from '../helpers/until.ts'
import { doubleClick, pressEnterTwice } from './double-click.ts'
import { joinAs } from './gossip/server.ts'
import { openWithOutage } from './server-restart.ts'

const skip = skipWithout('chromium')
const example = startExample(t)

/** Runs in the page, and makes the server respond to each upgrade with 404. */
const REJECT_UPGRADES = `window.WebSocket = class extends WebSocket {
  constructor (url) { super(String(url).replace('/ws/', '/missing/')) }
}`

void t.test('each page is found with a trailing slash, and the manual at /read', async (t) => {
  const server = await example
  for (const [path, target] of [
    ['/read', '/read/docs/index'],
    ['/read/', '/read/docs/index'],
    ['/read/docs/guides/client/', '/read/docs/guides/client'],
    ['/kanban/', '/kanban'],
    ['/chat/?nick=ann/', '/chat?nick=ann/'],
    ['/answer/', '/answer'],
    ['/gossip/', '/gossip'],
    ['/connection-timer/', '/connection-timer'],
    ['/metrics/', '/metrics']
  ] as const) {
    const { status, url } = await fetch(server.http(path))
    t.strictSame([status, url], [200, server.http(target)], path)
  }
  t.equal((await fetch(server.http('/docs/'))).status, 200)
  const { status } = await fetch(server.http('//elsewhere.invalid/'), { redirect: 'manual' })
  t.equal(status, 404, 'no redirect to another host')
})

void t.test('a missing page links to the demos, and a script gets JSON', { skip }, async (t) => {
  const server = await example
  const { page } = await openPage(t, server.http('/read/docs/guides'))
  await shows(t, page, 'h1', ['Page not found'])
  t.equal(await page.getByRole('link', { name: 'demos' }).getAttribute('href'), '/')
  t.hasStrict(await (await fetch(server.http('/missing'))).json(), { statusCode: 404 })
})

void t.test('a page says what is wrong with its address, and can recover', { skip }, async (t) => {
  const server = await example
  const { page } = await openPage(t, server.http('/connection-timer?everyMs=1'))
  await page.waitForSelector('#state[data-state=closed]')
  t.match(await page.textContent('#state'), /^not connected: invalid everyMs\. .*\b50\b/)
  t.ok(await page.isDisabled('#request'))
  await submit(page, '[name=everyMs]', '50')
  await shows(t, page, '#state', ['connected'])

  for (const [field, limit] of [['nick', 32], ['room', 64]] as const) {
    const query = new URLSearchParams({ nick: 'ann', [field]: 'x'.repeat(limit + 1) })
    await page.goto(server.http(`/chat?${query}`))
    await shows(t, page, '#state', [
      `not connected: a ${field} can have at most ${limit} characters`
    ])
    await submit(page, `[name=${field}]`, 'x'.repeat(limit))
    await page.waitForSelector('#state[data-state=open]')
  }
})

void t.test('a page tells a rejected connection from an outage', { skip }, async (t) => {
  const { page } = await openPage(t, 'about:blank')
  await page.addInitScript(REJECT_UPGRADES)
  await page.goto((await example).http('/gossip'))
  await shows(t, page, '#state', ['offline: the server responds, but rejects the connection'])
})

void t.test('a second click or Enter does not undo "Go offline" or "Reconnect"', {
  skip
}, async (t) => {
  const { page } = await openPage(t, (await example).http('/chat?nick=ann'))
  await page.waitForSelector('#state[data-state=open]')
  const enabled = page.locator('.bar button:enabled')
  for (const repeat of [doubleClick, pressEnterTwice]) {
    await repeat(enabled, () => shows(t, page, '#state', ['offline']))
    t.equal(await enabled.textContent(), 'Reconnect', repeat.name)
    await repeat(enabled, () => shows(t, page, '#state', ['connected']))
    t.equal(await enabled.textContent(), 'Go offline', repeat.name)
  }
})

void t.test('a page does not blame the server for one failed attempt', { skip }, async (t) => {
  const { page } = await openPage(t, 'about:blank')
  await page.clock.install({ time: 0 })
  await page.clock.pauseAt(Date.now())
  // As if the server had started between the attempt and the page's HTTP request.
  await page.addInitScript(`
    ${REJECT_UPGRADES}
    window.fetch = async () => {
      window.hasProbed = true
      return { ok: true }
    }
  `)
  await page.goto((await example).http('/connection-timer'))
  await until(() => page.evaluate('window.hasProbed'))
  t.equal(await page.textContent('#state'), 'offline')

  await page.click('#request')
  t.match(await page.textContent('#log'), /request_timer \(queued\)$/, 'nor shows it as sent')
})

void t.test('each tab keeps its own LLM response, and a new one shows the last', {
  skip
}, async (t) => {
  const url = (await example).http('/answer')
  const { page: first } = await openPage(t, url)
  const second = await first.context().newPage()
  await second.goto(url)
  await submit(first, '#prompt', 'Delete first')
  await first.waitForSelector('#confirm')
  await submit(second, '#prompt', 'Delete second')
  await second.waitForSelector('#confirm')
  await first.click('text=Deny')
  await shows(t, first, '#state', ['complete'])

  for (const [page, question] of [[second, 'Delete second'], [first, 'Delete first']] as const) {
    await page.reload()
    await shows(t, page, '#question', [question])
  }
  const third = await first.context().newPage()
  await third.goto(url)
  await shows(t, third, '#question', ['Delete second'])

  await third.clock.setFixedTime(Date.now() + 2 * 3_600_000)
  await third.reload()
  await shows(t, third, '#question, #state', ['Delete second', 'expired: please ask again'])
})

void t.test('the chat shows the date of a message from an earlier day', { skip }, async (t) => {
  const url = (await example).http('/chat?nick=ann&room=dates')
  const { page } = await openPage(t, url, { locale: 'en-GB', timezoneId: 'UTC' })
  await submit(page, '#text', 'Good night')
  const time = page.locator('#messages .message time')
  const sentAt = new Date(await time.getAttribute('datetime') ?? '')

  for (const [now, expected] of [
    [new Date(sentAt).setUTCHours(23, 59, 59, 999), /^\d\d:\d\d$/],
    [new Date(sentAt).setUTCHours(24, 0, 0, 0), /^\d+ \w+ \d{4}, \d\d:\d\d$/]
  ] as const) {
    await page.clock.setFixedTime(now)
    await page.reload()
    t.match(await time.textContent(), expected)
  }
})

void t.test('Gossip says why it has no form, and loads its games again', { skip }, async (t) => {
  const url = (await example).http('/gossip')
  const failures: Record<string, (route: Route) => unknown> = {
    'a network error': (route) => route.abort(),
    'an error status': (route) => route.fulfill({ status: 503, json: { statusCode: 503 } }),
    "a proxy's page": (route) => route.fulfill({ body: '<h1>Log in</h1>' }),
    'no response': () => {}
  }
  for (const [name, fail] of Object.entries(failures)) {
    await t.test(name, async (t) => {
      const { page } = await openPage(t, 'about:blank')
      await page.clock.install()
      let isFailing = true
      await page.route('**/demo-games', (route) => isFailing ? fail(route) : route.continue())
      await page.goto(url, { waitUntil: 'commit' })
      await page.waitForSelector('#state[data-state=open]')
      await page.clock.fastForward(10_000)
      await shows(t, page, '#no-form', ['Cannot load the demo games for the form. Trying again …'])

      isFailing = false
      await page.clock.fastForward(3000)
      await submit(page, '#text', name)
      await shows(t, page, '#talk .text', [name])
      t.notOk(await page.isVisible('#no-form'))
    })
  }
})

void t.test('Gossip explains what it removes, and shows no empty message', { skip }, async (t) => {
  const server = await example
  const { page } = await openPage(t, server.http('/gossip'))
  await page.waitForSelector('#state[data-state=open]')
  await submit(page, '#text', 'a < b and c > d')
  await shows(t, page, '#outcome', ['not sent: Gossip would remove “< b and c >” as markup'])
  t.equal(await page.inputValue('#text'), 'a < b and c > d')

  const [known] = await (await fetch(server.http('/gossip/demo-games'))).json() as any[]
  const game = await joinAs(t, server.ws('/socket'), known, { channels: ['gossip'] })
  for (const message of ['', ' ', '<b>', 'a < b and c > d', '1 > 0']) {
    game.send({ event: 'channels/send', payload: { channel: 'gossip', name: 'Al', message } })
  }
  const note = 'Gossip has removed text between < and > as markup.'
  await shows(t, page, '#talk p', [note, 'a  d', note, '1 > 0'])
  t.equal(await page.locator('#talk .message').count(), 3)
})

void t.test('a Gossip message without a reply may have been sent', { skip }, async (t) => {
  const server = await example
  const proxy = await startProxy(t, server.port)
  const { page: witness } = await openPage(t, server.http('/gossip'))
  const { page } = await openPage(t, 'about:blank')
  // The game receives nothing more once it has sent a message.
  await page.addInitScript(`window.WebSocket = class extends WebSocket {
    send (data) {
      if (String(data).includes('channels/send')) this.onmessage = null
      super.send(data)
    }
  }`)
  await page.goto(`http://127.0.0.1:${proxy.port}/gossip`)
  await witness.waitForSelector('#state[data-state=open]')
  await submit(page, '#text', 'Anyone?')
  await shows(t, witness, '#talk .text', ['Anyone?'])
  proxy.cut()
  await shows(t, page, '#outcome', [
    'may have been sent: the connection failed before the server confirmed it'
  ])
})

void t.test('Gossip delivers a message that waits for the next connection', { skip }, async (t) => {
  const { page } = await openPage(t, 'about:blank')
  // The game's first connection closes between its subscription and its message.
  await page.addInitScript(`window.WebSocket = class extends WebSocket {
    constructor (url) {
      super(url)
      this.addEventListener('message', ({ data }) => {
        if (window.hasClosed || !String(data).includes('channels/subscribe')) return
        window.hasClosed = true
        this.close()
      })
    }
  }`)
  await page.goto((await example).http('/gossip'))
  await submit(page, '#text', 'Once')
  await shows(t, page, '#outcome, #talk .text', ['Once', ''])
})

// The demos' pages across a restart of their server. `gossip/form.long.test.ts` covers Gossip.

void t.test('an LLM question that is asked during a long outage is answered', {
  skip
}, async (t) => {
  const { page, outage } = await openWithOutage(t, '/answer')
  await outage.begin()
  // The model waits for a confirmation, so the connection stays open.
  await page.fill('#prompt', 'Delete the unused files')
  await page.press('#prompt', 'Enter')
  await outage.prolong()
  t.equal(await page.textContent('#state'), 'offline: the rest follows after reconnecting')
  await outage.end()
  await page.waitForSelector('#confirm')
  t.equal(await page.textContent('#state'), 'writing …')
})

void t.test('the timer page reconnects with the submitted interval', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/connection-timer?everyMs=2000')
  await page.waitForSelector('#state[data-state=open]')
  await page.fill('[name=everyMs]', '700')
  await outage.begin()
  const [socket] = await Promise.all([page.waitForEvent('websocket'), outage.end()])
  t.equal(new URL(socket.url()).searchParams.get('everyMs'), '2000')
})

async function submit (page: Page, field: string, text: string): Promise<void> {
  await page.fill(field, text)
  await page.press(field, 'Enter')
}

/** Asserts that the elements of a selector come to have exactly these texts. */
async function shows (t: Test, page: Page, selector: string, expected: string[]): Promise<void> {
  const isExpected = (texts: string[]): boolean => texts.join('\n') === expected.join('\n')
  const read = (): Promise<string[]> => page.locator(selector).allTextContents()
  t.strictSame(await untilAnswered(read, isExpected, 40_000), expected, selector)
}
