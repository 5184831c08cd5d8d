// The main flows of the demos in Firefox, which paints and reconnects differently from Chromium.
import t from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { Firefox, type FirefoxPage } from '../helpers/browser/firefox.ts'
import { startExample } from '../helpers/example.ts'
import { startProxy } from '../helpers/proxy.ts'

const options = { skip: skipWithout('firefox-esr'), timeout: 220_000 }
const DONE = '[data-column=done] .card-title'
const MESSAGES = '#messages .text'

void t.test('the kanban board in Firefox', { ...options }, async (t) => {
  const { port } = await startExample(t)
  const network = await startProxy(t, port)
  const firefox = await Firefox.start(t)
  const openAs = async (name: string, port: number): Promise<FirefoxPage> => {
    const page = await firefox.open(`http://127.0.0.1:${port}/kanban`)
    await page.click('.login button', name)
    await page.find('.board[data-live=true]')
    return page
  }
  const ann = await openAs('Ann', port)
  const bob = await openAs('Bob', network.port)

  await t.test('an arrow moves its card, and does not open it', async (t) => {
    await ann.click('[data-column=done] [aria-label="Move to In progress"]')
    await bob.shows(t, DONE, ['Set up the staging server'])
    await ann.shows(t, 'dialog', [])
  })

  await t.test('catches up after a disconnect', async (t) => {
    network.disconnect()
    await bob.find('.board[data-live=false]')
    await ann.click('[data-column=doing] .card:last-of-type [aria-label="Move to Done"]')
    await ann.shows(t, DONE, ['Choose a typeface', 'Set up the staging server'])
    network.reconnect()
    await bob.shows(t, DONE, ['Choose a typeface', 'Set up the staging server'])
  })

  await t.test('shows comments live', async (t) => {
    for (const page of [ann, bob]) {
      await page.click(DONE, 'Choose a typeface')
      await page.find('.comments h3:not(:has(small))')
    }
    await bob.submit('.comments input', 'It is chosen')
    t.ok(await ann.find('.comments .prose', 'It is chosen'))
  })

  await t.test('streams a summary, after a reload', async (t) => {
    await ann.goTo(`http://127.0.0.1:${port}/kanban`)
    await ann.find('.board[data-live=true]')
    await ann.click('button', 'Summary')
    await ann.find('.summary [aria-busy=false]')
    t.ok(await ann.find('.summary .prose', 'Website launch has 2 of 8'))
  })

  t.strictSame(firefox.problems, [])
})

void t.test('the chat in Firefox shows each message once', { ...options }, async (t) => {
  const server = await startExample(t)
  const network = await startProxy(t, server.port)
  const firefox = await Firefox.start(t)
  const bobsUrl = `http://127.0.0.1:${network.port}/chat?nick=bob`
  const ann = await firefox.open(server.http('/chat?nick=ann'))
  const bob = await firefox.open(bobsUrl)

  await ann.submit('#text', 'one')
  await bob.shows(t, MESSAGES, ['one'])
  network.disconnect()
  await bob.find('#state:not([data-state=open])')
  await ann.submit('#text', 'two')
  await ann.shows(t, MESSAGES, ['one', 'two'])
  await bob.submit('#text', 'three')
  await bob.shows(t, '#waiting .text', ['three'])
  network.reconnect()
  for (const page of [ann, bob]) await page.shows(t, MESSAGES, ['one', 'two', 'three'])
  await bob.goTo(bobsUrl)
  await bob.shows(t, MESSAGES, ['one', 'two', 'three'])
  t.strictSame(firefox.problems, [])
})

// Firefox restores the fields of a reloaded page before its scripts run.
void t.test('a reloaded timer ignores an unsubmitted interval', { ...options }, async (t) => {
  const server = await startExample(t)
  const firefox = await Firefox.start(t)
  const page = await firefox.open(server.http('/connection-timer'))
  await page.type('[name=everyMs]', '0')
  t.equal(await page.valueIn('[name=everyMs]'), '150000')
  await page.reload()
  await page.find('#state[data-state=open]')
  t.equal(await page.valueIn('[name=everyMs]'), '15000')
})
