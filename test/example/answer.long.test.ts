import { join } from 'node:path'
import { setTimeout as later } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { loadPlugin, startPlugin } from '../helpers/example/plugins.ts'
import { startProxy, type Proxy } from '../helpers/proxy.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import type { Teardown, TestServer } from '../helpers/server.ts'

type Confirm = (text: string) => Promise<boolean>
type Model = (prompt: string, signal: AbortSignal, confirm: Confirm) => AsyncIterable<string>

/** How far the model may run ahead of the test. Without a limit, a slow page never catches up. */
const MAX_WORDS_AHEAD = 50

function start (t: Teardown, model: Model): Promise<TestServer> {
  const folder = join(import.meta.dirname, '../../example/pages')
  return startPlugin(t, 'answer/answer', {
    options: { model },
    prepare: (app) => app.register(loadPlugin('pages'), { folder })
  })
}

void t.test('a question survives a reload, and another page can approve it', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await start(t, async function * (_prompt, _signal, confirm) {
    yield 'Three files. '
    yield await confirm('Delete them?') ? 'Gone.' : 'Kept.'
  })
  const { page } = await openPage(t, server.http('/answer'))
  await page.fill('#prompt', 'Tidy up!')
  await page.press('#prompt', 'Enter')
  await page.waitForSelector('#asked >> text=Delete them?')
  await page.reload()
  const phone = await page.context().newPage()
  await phone.goto(server.http('/answer'))
  await page.waitForSelector('#asked >> text=Delete them?')
  await phone.click('#confirm >> text=Allow')
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), 'Three files. Gone.')
  t.notOk(await page.isVisible('#confirm'))
  t.strictSame(server.logs, [])
})

const askOnce: Model = async function * (_prompt, _signal, confirm) {
  yield await confirm('Delete them?') ? 'Gone.' : 'Kept.'
}

/** Runs in the page. It loses decisions while the connection stays open, as a broker outage can. */
const LOSE_DECISIONS = `{
  const { send } = WebSocket.prototype
  WebSocket.prototype.send = function (data) {
    if (!window.losesDecisions || !String(data).includes('"decide"')) send.call(this, data)
  }
  window.losesDecisions = true
}`

const SENDING_ALLOW = 'Sending Allow … This choice is final. If nothing happens, press it again.'
const OFFLINE_ALLOW = 'Allow may have arrived, so it is final. It is sent again after reconnecting.'

/** Opens a page behind a proxy, and waits for the question. The page's clock is paused. */
async function openQuestion (t: Test, model = askOnce): Promise<{ page: Page, proxy: Proxy }> {
  const server = await start(t, model)
  const proxy = await startProxy(t, server.port)
  const { page } = await openPage(t, 'about:blank')
  await page.clock.install({ time: 0 })
  await page.clock.pauseAt(Date.now())
  await page.goto(`http://127.0.0.1:${proxy.port}/answer`)
  await page.fill('#prompt', 'Tidy up!')
  await page.press('#prompt', 'Enter')
  await page.waitForSelector('#asked >> text=Delete them?')
  return { page, proxy }
}

/** Lets the page reconnect, and resolves with its response and the note about its decision. */
async function reconnect (page: Page): Promise<string[]> {
  await page.evaluate("dispatchEvent(new Event('online'))")
  await page.waitForSelector('#state >> text=complete')
  return page.locator('#text, #decision').allTextContents()
}

/** Resolves with the note about the decision, and the buttons that can be pressed. */
async function choicesOf (page: Page): Promise<{ note: string | null, enabled: string[] }> {
  return {
    note: await page.textContent('#decision'),
    enabled: await page.locator('#confirm button:enabled').allTextContents()
  }
}

void t.test('the latest decision that is made offline counts', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t)
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  for (const choice of ['Allow', 'Deny']) {
    await page.click(`#confirm >> text=${choice}`)
    t.strictSame(await page.locator('#decision').allTextContents(), [
      `${choice} is not sent yet. You can change it until the page reconnects.`
    ])
  }
  t.strictSame(await reconnect(page), ['Kept.', 'Denied.'])
})

void t.test('a decision on a stalled link is final, and the next question is open again', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t, async function * (prompt, signal, confirm) {
    yield * askOnce(prompt, signal, confirm)
    await confirm('Empty the bin?')
  })
  const resume = proxy.pause()
  await page.click('#confirm >> text=Allow')
  t.strictSame(await choicesOf(page), { note: SENDING_ALLOW, enabled: ['Allow'] })
  resume()
  await page.waitForSelector('#asked >> text=Empty the bin?')
  t.strictSame(await choicesOf(page), {
    note: 'Previous question: Allowed.', enabled: ['Deny', 'Allow']
  })
})

void t.test('a decision that is made offline is final once a reconnect has sent it', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t)
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  await page.click('#confirm >> text=Allow')
  await page.evaluate(LOSE_DECISIONS)
  await page.evaluate("dispatchEvent(new Event('online'))")
  await page.waitForSelector('#state[data-state=open]')
  t.strictSame(await choicesOf(page), { note: SENDING_ALLOW, enabled: ['Allow'] })
})

void t.test('a decision stays final after a reload and in a new tab, and can be sent again', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page } = await openQuestion(t)
  await page.context().addInitScript(LOSE_DECISIONS)
  await page.evaluate(LOSE_DECISIONS)
  await page.click('#confirm >> text=Allow')
  await page.reload()
  const tab = await page.context().newPage()
  await tab.goto(page.url())
  for (const opened of [page, tab]) {
    await opened.waitForSelector('#confirm')
    t.strictSame(await choicesOf(opened), { note: SENDING_ALLOW, enabled: ['Allow'] })
  }

  await page.evaluate('losesDecisions = false')
  await page.click('#confirm >> text=Allow')
  await page.waitForSelector('#state >> text=complete')
  t.strictSame(await page.locator('#text, #decision').allTextContents(), ['Gone.', 'Allowed.'])
})

void t.test('a reload sends the lost decision of its own tab again', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page } = await openQuestion(t)
  const tab = await page.context().newPage()
  await tab.goto(page.url())
  for (const [opened, choice] of [[page, 'Deny'], [tab, 'Allow']] as const) {
    await opened.evaluate(LOSE_DECISIONS)
    await opened.click(`#confirm >> text=${choice}`)
  }
  await page.reload()
  await page.waitForSelector('#state >> text=complete')
  t.strictSame(await page.locator('#text, #decision').allTextContents(), ['Kept.', 'Denied.'])
})

void t.test('a decision that is lost on a dead link stays final, and is sent again', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t)
  proxy.blackHole()
  await page.click('#confirm >> text=Allow')
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  t.strictSame(await choicesOf(page), { note: OFFLINE_ALLOW, enabled: ['Allow'] })
  await page.click('#confirm >> text=Allow')
  t.strictSame(await choicesOf(page), { note: OFFLINE_ALLOW, enabled: ['Allow'] }, 'pressed again')
  t.strictSame(await reconnect(page), ['Gone.', 'Allowed.'])
})

void t.test('the page says that a decision came too late', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t)
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  const phone = await page.context().newPage()
  await phone.goto(page.url())
  await phone.click('#confirm >> text=Allow')
  await phone.waitForSelector('#state >> text=complete')
  await page.click('#confirm >> text=Deny')
  t.strictSame(await reconnect(page), ['Gone.', 'Allowed: your Deny came too late.'])
})

void t.test('the next question does not hide that a decision came too late', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t, async function * (prompt, signal, confirm) {
    yield * askOnce(prompt, signal, confirm)
    await confirm('Empty the bin?')
  })
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  const phone = await page.context().newPage()
  await phone.goto(page.url())
  await phone.click('#confirm >> text=Allow')
  await phone.waitForSelector('#asked >> text=Empty the bin?')
  await page.click('#confirm >> text=Deny')
  await page.evaluate("dispatchEvent(new Event('online'))")
  await page.waitForSelector('#asked >> text=Empty the bin?')
  t.match(await page.textContent('#decision'), 'your Deny came too late')
})

void t.test('a decision does not carry over to a question that a restart repeats', {
  skip: skipWithout('chromium')
}, async (t) => {
  const { page, proxy } = await openQuestion(t)
  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  await page.press('#confirm >> text=Allow', 'Enter')
  const restarted = await start(t, async function * (_prompt, _signal, confirm) {
    yield await confirm('Delete all?') ? 'Gone.' : 'Kept.'
  })
  proxy.targetPort = restarted.port
  await page.evaluate("dispatchEvent(new Event('online'))")
  await page.waitForSelector('#asked >> text=Delete all?')
  t.equal(await page.locator('#confirm :focus').count(), 0, 'a second Enter would allow it')

  proxy.cut()
  await page.waitForSelector('#state >> text=offline')
  t.equal(await page.textContent('#decision'), '')
})

void t.test('a finished response has its text while the page draws no frames', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await start(t, async function * () {
    yield 'Three files. '
    yield 'Gone.'
  })
  const { page } = await openPage(t, server.http('/answer'))
  // As in a background tab.
  await page.evaluate('requestAnimationFrame = () => 0')
  await page.fill('#prompt', 'Tidy up!')
  await page.press('#prompt', 'Enter')
  await page.waitForSelector('#state >> text=complete')
  t.equal(await page.textContent('#text'), 'Three files. Gone.')
})

void t.test('a failed response hides its question, and stays failed after a reload', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await start(t, async function * (_prompt, _signal, confirm) {
    yield 'Three files. '
    confirm('Delete them?').catch(() => {})
    throw new Error('out of credit')
  })
  const { page } = await openPage(t, server.http('/answer'))
  await page.fill('#prompt', 'Tidy up!')
  await page.press('#prompt', 'Enter')
  await page.waitForSelector('#state >> text=failed')
  t.notOk(await page.isVisible('#confirm'))

  await page.reload()
  await page.waitForSelector('#state >> text=failed')
  await page.waitForSelector('#text >> text=Three files.')
})

void t.test('the page has the whole text after reloads, disconnects and reopening', {
  skip: skipWithout('chromium')
}, async (t) => {
  const faults = new AbortController()
  t.teardown(() => faults.abort())
  const written: string[] = []
  const asked: string[] = []
  let maxWords = 0
  const server = await start(t, async function * (prompt) {
    asked.push(prompt)
    while (!faults.signal.aborted) {
      if (written.length < maxWords) {
        written.push(`${written.length} `)
        yield written.at(-1) ?? ''
      }
      await later(20)
    }
  })
  const proxy = await startProxy(t, server.port)
  const url = `http://127.0.0.1:${proxy.port}/answer`
  let { page } = await openPage(t, url)
  await page.fill('#prompt', 'Will it survive?')
  await page.press('#prompt', 'Enter')
  const random = randomFrom(FUZZ_SEED)
  const actions = [
    async () => { await page.reload() },
    async () => { proxy.cut() },
    async () => {
      proxy.disconnect()
      // The state `waiting` can be too short to see, but its label stays until the reconnect.
      await page.waitForSelector('#state >> text=offline')
      proxy.reconnect()
    },
    async () => {
      const opened: Page = await page.context().newPage()
      await page.close()
      page = opened
      await page.goto(url)
    }
  ]
  for (let fault = 0; fault < 20; fault++) {
    maxWords = written.length + MAX_WORDS_AHEAD
    const seen = written.length + 1 + random(30)
    if (random(3) > 0) await page.waitForSelector(`#text >> text=/ ${seen} /`)
    // The wait may have used up the limit, and the model must write during the fault.
    maxWords = written.length + MAX_WORDS_AHEAD
    await pick(random, actions)()
    // Skips the client's backoff, which grows with each disconnect.
    await page.evaluate("dispatchEvent(new Event('online'))")
  }
  faults.abort()
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), written.join(''))
  await page.reload()
  await page.waitForSelector('#state[data-state=closed]')
  t.equal(await page.textContent('#text'), written.join(''), 'it is stored')
  t.strictSame(asked, ['Will it survive?'])
})
