import t from 'tap'
import { openPage, skipWithout } from '../helpers/browser.ts'
import { startExample } from '../helpers/example.ts'
import { openAs, openInbox } from './inbox-page.ts'

const skip = skipWithout('chromium')

void t.test('the start page links to the inbox, which runs in StrictMode', { skip }, async (t) => {
  const server = await startExample(t)
  const { page, problems } = await openPage(t, server.http('/'))
  await page.getByRole('link', { name: 'Support inbox' }).click()
  await page.getByRole('button', { name: 'Log in as Ann' }).click()
  await page.waitForSelector('nav a')

  // Only a development build runs effects twice, and the inbox focuses a heading in an effect.
  await page.evaluate('focusCalls = 0; HTMLHeadingElement.prototype.focus = () => focusCalls++')
  await page.getByRole('link', { name: 'Maya' }).click()
  await page.waitForSelector('.question')
  t.equal(await page.evaluate('focusCalls'), 2)
  t.strictSame(problems, [])
})

void t.test('a reply reaches a colleague, and markup stays text', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  const bob = await openAs(t, server, 'Bob')
  const markup = '<b>bold</b><img src=x>'
  await ann.say(markup)

  await ann.shows(t, '.entry p, .unsent p', [markup])
  await bob.shows(t, '.entry p', [markup])
  await bob.shows(t, '[aria-current] .preview', [`Ann: ${markup}`])
  t.strictSame([...ann.problems, ...bob.problems], [])
})

void t.test('a reload keeps the login, the conversation and its history', { skip }, async (t) => {
  const ann = await openAs(t, await startExample(t), 'Ann')
  await ann.say('before the reload')
  await ann.shows(t, '.unsent', [])
  await ann.page.reload()
  await ann.shows(t, '.entry p', ['before the reload'])
})

void t.test('each conversation has its own content, on one connection', { skip }, async (t) => {
  const ann = await openInbox(t, await startExample(t))
  const urls: string[] = []
  ann.page.on('websocket', (socket) => urls.push(socket.url()))
  await ann.logIn('Ann')
  await ann.open('Maya')
  await ann.say('for Maya')
  await ann.page.getByLabel('Reply').fill('a draft')

  await ann.open('Jonas')
  t.equal(await ann.page.getByLabel('Reply').inputValue(), '')
  await ann.say('for Jonas')
  await ann.shows(t, '.entry p', ['for Jonas'])

  await ann.page.goBack()
  await ann.shows(t, '.entry p', ['for Maya'])
  t.equal(await ann.page.getByLabel('Reply').inputValue(), 'a draft')
  t.equal(urls.length, 1)
})

void t.test('presence lists the colleagues in the same conversation', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  const bob = await openAs(t, server, 'Bob')
  await ann.shows(t, '.viewers', ['Also here: Bob'])
  await bob.shows(t, '.viewers', ['Also here: Ann'])

  await bob.open('Jonas')
  await ann.shows(t, '.viewers', ['Only you are here'])
  await bob.open('Maya')
  await ann.shows(t, '.viewers', ['Also here: Bob'])
  await bob.page.getByRole('button', { name: 'Log out' }).click()
  await ann.shows(t, '.viewers', ['Only you are here'])
})

void t.test('a typing indicator ends with the message or after a pause', { skip }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server, 'Ann')
  const bob = await openAs(t, server, 'Bob')
  for (const { page } of [ann, bob]) {
    await page.clock.install({ time: 0 })
    await page.clock.pauseAt(3_600_000)
  }

  await bob.page.getByLabel('Reply').fill('On its way')
  await ann.shows(t, '.typing span', ['Bob is typing…'])
  t.strictSame(await bob.textsOf('.typing span'), [])
  await bob.page.keyboard.press('Enter')
  await ann.shows(t, '.typing span', [])

  await bob.page.clock.runFor(2000)
  await bob.page.getByLabel('Reply').fill('And')
  await ann.shows(t, '.typing span', ['Bob is typing…'])
  await ann.page.clock.runFor(4000)
  await ann.shows(t, '.typing span', [])
})

void t.test('a rejected voucher shows the reason, and the next its code', { skip }, async (t) => {
  const bob = await openAs(t, await startExample(t), 'Bob')
  await bob.page.getByRole('button', { name: 'Voucher…' }).click()
  await bob.sendVoucher(50)
  await bob.shows(t, 'output', ['You can send vouchers of up to €20.'])

  await bob.sendVoucher(20)
  const code = await bob.page.textContent('output code')
  await bob.shows(t, '.entry p', [`Voucher ${code} for €20`])
})

void t.test('a rejected reply stays with its reason, and can be edited', { skip }, async (t) => {
  const ann = await openAs(t, await startExample(t), 'Ann')
  const tooLong = 'x'.repeat(2001)
  await ann.say(tooLong)
  await ann.say('short')
  await ann.shows(t, '.failed .error', ['A reply can have at most 2000 characters.'])
  await ann.shows(t, '.entry p', ['short'])

  await ann.page.getByRole('button', { name: 'Edit' }).click()
  t.equal(await ann.page.getByLabel('Reply').inputValue(), tooLong)
  await ann.page.keyboard.press('Backspace')
  await ann.page.keyboard.press('Enter')
  await ann.shows(t, '.entry p, .unsent p', ['short', 'x'.repeat(2000)])
})

void t.test('a rejected join shows the reason, and the others work', { skip }, async (t) => {
  const bob = await openAs(t, await startExample(t), 'Bob')
  await bob.page.evaluate('location.hash = "chargeback"')
  await bob.shows(t, 'main [role=alert]', ['Only team leads can open this conversation.'])
  t.equal(await bob.page.locator('.question, textarea').count(), 0)
  t.notMatch(await bob.page.textContent('body'), /Tom Becker|Charged twice/)

  await bob.open('Maya')
  await bob.say('still connected')
  await bob.shows(t, '.entry p', ['still connected'])
})

void t.test('a rejected token leads back to the login', { skip }, async (t) => {
  const ann = await openAs(t, await startExample(t), 'Ann')
  await ann.page.evaluate('sessionStorage.setItem("inbox token", "outdated")')
  await ann.page.reload()
  await ann.shows(t, '.status', ['Session expired'])

  await ann.page.getByRole('button', { name: 'Log in again' }).click()
  await ann.logIn('Ann')
  await ann.shows(t, '.status', ['Online'])
})

void t.test('a narrow screen fits, and works with only a keyboard', { skip }, async (t) => {
  const inbox = await openInbox(t, await startExample(t))
  const { page } = inbox
  await page.setViewportSize({ width: 360, height: 640 })

  /** Presses Tab until the element has the focus. */
  async function tabTo (selector: string): Promise<void> {
    await page.waitForSelector(selector)
    for (let presses = 0; await page.locator(`${selector}:focus`).count() === 0; presses++) {
      if (presses === 15) {
        throw new Error(`Tab does not reach ${selector}`)
      }
      await page.keyboard.press('Tab')
    }
  }

  await tabTo('button:has-text("Log in as Bob")')
  await page.keyboard.press('Enter')
  await tabTo('a[href="#teapot"]')
  await page.keyboard.press('Enter')
  await tabTo('textarea')
  await page.keyboard.insertText('w'.repeat(200))
  await page.keyboard.press('Shift+Enter')
  await page.keyboard.type('Bob')
  await page.keyboard.press('Enter')
  await inbox.shows(t, '.entry p', [`${'w'.repeat(200)}\nBob`])
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360)
  t.equal(await page.evaluate('document.querySelector(".timeline").scrollWidth'), 360)

  await tabTo('.back')
  await page.keyboard.press('Enter')
  await tabTo('a[href="#parcel"]')
})
