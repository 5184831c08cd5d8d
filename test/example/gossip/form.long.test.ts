// The form with which a visitor sends as a demo game, when the page loses a connection.
import type { Page } from 'playwright-core'
import t from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startExample } from '../../helpers/example.ts'
import { until, untilAnswered } from '../../helpers/until.ts'
import { isDisconnected, openWithOutage, RECONNECT_MS } from '../server-restart.ts'

const skip = skipWithout('chromium')

/** Runs in the page, and makes each attempt of its feed fail. */
const BREAK_FEED = `
  window.WebSocket = class extends WebSocket {
    constructor (url, ...rest) {
      super(String(url).replace('/ws/gossip', '/missing'), ...rest)
    }
  }
`

void t.test('the page marks an outage, and sends once it has reconnected', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/gossip')
  await deliver(page, 'before')
  await outage.begin()
  await outage.prolong()
  await outage.end()
  await deliver(page, 'after')
  t.strictSame(await page.locator('#talk :is(.text, .note)').allTextContents(), [
    'before', 'some messages may be missing here', 'after'
  ])
})

void t.test('the first message of a game survives a long outage', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/gossip')
  await page.waitForSelector('#state[data-state=open]')
  await page.waitForSelector('#speak')
  await outage.begin()
  await submit(page, 'during')
  await outage.prolong()
  await outage.end()
  t.equal(await outcomeOf(page), '')
  await deliver(page, 'after')
  t.strictSame(await messagesOf(page), ['during', 'after'])
})

void t.test('the page shows a message sent before its feed is back', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/gossip')
  await page.waitForSelector('#state[data-state=open]')
  await page.waitForSelector('#speak')
  await outage.begin()
  await outage.startServer()
  await submit(page, 'during')
  // A game that has connected without the feed gets the time to send.
  await until(async () => await isDisconnected(page) || await page.innerText('#outcome') === '')
  await page.clock.fastForward(RECONNECT_MS)
  t.equal(await outcomeOf(page), '')
  await deliver(page, 'after')
  t.strictSame(await messagesOf(page), ['during', 'after'])
})

void t.test('the page shows its own message while its feed is offline', { skip }, async (t) => {
  const { page } = await openWithOutage(t, '/gossip')
  await page.addInitScript(BREAK_FEED)
  await page.reload()
  const sent = recordSentMessages(page)
  await submit(page, 'mine')
  t.equal(await outcomeOf(page), '')
  t.strictSame([sent, await messagesOf(page)], [['mine'], ['mine']])
  t.match(await page.getAttribute('#games', 'data-empty'), /^Unknown/)
})

void t.test('a second Enter does not send the message again', { skip }, async (t) => {
  const { page, outage } = await openWithOutage(t, '/gossip')
  const sent = recordSentMessages(page)
  await deliver(page, 'before')
  await outage.begin()
  await submit(page, 'during')
  await page.press('#text', 'Enter')
  await outage.end()
  t.equal(await outcomeOf(page), '')
  await deliver(page, 'after')
  t.strictSame(sent, ['before', 'during', 'after'])
})

for (const [action, key] of [['follows', 'End'], ['replaces', 'ControlOrMeta+a']] as const) {
  void t.test(`the form keeps only the text that ${action} a pending message`, {
    skip
  }, async (t) => {
    const { page, outage } = await openWithOutage(t, '/gossip')
    await deliver(page, 'before')
    await outage.begin()
    await submit(page, 'during')
    await page.keyboard.press(key)
    await page.keyboard.type('next')
    await outage.end()
    t.equal(await outcomeOf(page), '')
    t.equal(await page.inputValue('#text'), 'next')
  })
}

void t.test('the form sends after the rate limit has closed its game', { skip }, async (t) => {
  const { page } = await openPage(t, (await startExample(t)).http('/gossip'))
  async function flood (): Promise<string> {
    await submit(page, 'flood')
    return outcomeOf(page)
  }
  await untilAnswered(flood, (outcome) => outcome.includes('sending too fast'), 120_000)
  await deliver(page, 'calm again')
  t.equal((await messagesOf(page)).at(-1), 'calm again')
})

/** Sends a message, and waits until the page shows it and the form is ready again. */
async function deliver (page: Page, text: string): Promise<void> {
  await page.waitForSelector('#state[data-state=open]')
  await submit(page, text)
  await outcomeOf(page)
  await page.waitForSelector(`#talk >> text="${text}"`)
}

async function submit (page: Page, text: string): Promise<void> {
  await page.fill('#text', text)
  await page.press('#text', 'Enter')
}

/** Resolves with the error that the form shows after sending, or with an empty string. */
function outcomeOf (page: Page): Promise<string> {
  return untilAnswered(() => page.innerText('#outcome'), (text) => text !== 'sending …', 30_000)
}

function messagesOf (page: Page): Promise<string[]> {
  return page.locator('#talk .text').allTextContents()
}

/** Collects the messages that the games send, even while the page's feed is offline. */
function recordSentMessages (page: Page): string[] {
  const sent: string[] = []
  page.on('websocket', (socket) => socket.on('framesent', ({ payload: frame }) => {
    if (frame.includes('channels/send')) sent.push(JSON.parse(String(frame)).payload.message)
  }))
  return sent
}
