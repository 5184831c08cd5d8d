// The kanban app in Chromium.
import jsonwebtoken from 'jsonwebtoken'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { sendJson } from '../../helpers/client.ts'
import { startExample, type ExampleServer } from '../../helpers/example.ts'
import { openAs } from '../../helpers/example/kanban-tab.ts'
import { until, untilAnswered } from '../../helpers/until.ts'

// Ann and Bob work on one board in Chromium. Each step continues where the previous one ended.

const skip = skipWithout('chromium')
const MARKUP = '<img src=x onerror=alert(1)>'
const DONE = ['Choose a typeface', 'Set up the staging server']
const STALE = ['Reconnecting. This board may be out of date.']
const RESET = ['The server has restarted and reset the demo boards. What was saved before is lost.']

const titlesIn = (column: string): string => `[data-column=${column}] .card-title`

void t.test('the kanban board', { skip, timeout: 280_000 }, async (t) => {
  let server = await startExample(t)
  const ann = await openAs(t, server.port, 'Ann')
  const bob = await openAs(t, server.port, 'Bob')
  // A server that a step starts must outlive that step.
  const suite = t

  await t.test('shows who is present, and sends only the changes', async (t) => {
    await ann.shows(t, '.presence li', ['AO', 'BL'])
    await bob.page.getByRole('link', { name: 'Mobile app' }).click()
    await ann.shows(t, '.presence li', ['AO'])
    t.strictSame(ann.received.findLast(({ $message }) => $message?.left).$message, {
      joined: [], left: ['bob']
    })
  })

  await t.test('offers a viewer no way to edit', async (t) => {
    await bob.shows(t, '.board-title .role', ['viewer'])
    t.equal(await bob.button('New card').count(), 0)
    t.equal(await bob.page.locator('.move').count(), 0)
    await bob.page.getByRole('link', { name: 'Website launch' }).click()
    await ann.shows(t, '.presence li', ['AO', 'BL'])
  })

  await t.test('shows field errors, and then the new card as text', async (t) => {
    await bob.button('New card').press('Enter')
    await bob.page.getByLabel('Due date').fill('1999-01-01')
    await bob.button('Add card').click()
    await bob.shows(t, '.field-error', ['Enter a title', 'Choose a date from 2000 on'])

    await bob.page.getByLabel('Due date').fill('2040-05-01')
    await bob.page.getByLabel('Title').fill(MARKUP)
    await bob.page.keyboard.press('Enter')
    await ann.shows(t, '.card:has-text("#9") :is(.card-title, .due)', [MARKUP, 'May 1, 2040'])
    await bob.shows(t, ':focus', ['New card'])
  })

  await t.test('moves a card by keyboard and by dragging, up to a limit', async (t) => {
    await bob.card(MARKUP).getByLabel('Move to In progress').press('Enter')
    await bob.shows(t, '[data-column=doing] :focus', [MARKUP])
    await ann.shows(t, '[data-column=doing] h2 small', ['3 of 3'])

    await ann.card('Signup form').getByLabel('Move to In progress').click()
    await ann.shows(t, '.toast p', ['“In progress” is limited to 3 cards. Finish one first.'])
    await ann.card(MARKUP).dragTo(ann.page.locator('[data-column=done]'))
    await bob.shows(t, titlesIn('done'), [...DONE, MARKUP])
  })

  await t.test('shows comments live, and closes a card that is deleted', async (t) => {
    await ann.openCard(MARKUP)
    await bob.openCard(MARKUP)
    await bob.comment(' ')
    await bob.shows(t, '.field-error', ['Write a comment first'])
    await bob.comment(MARKUP)
    await ann.shows(t, '.comments .prose', [MARKUP])
    t.equal(await ann.page.locator('img').count(), 0)

    bob.page.once('dialog', (confirmation) => confirmation.accept())
    await bob.button('Delete').click()
    await ann.shows(t, 'dialog', [])
    await bob.shows(t, titlesIn('done'), DONE)
  })

  await t.test('cancels a search that the next one supersedes', async (t) => {
    await ann.withoutTimeouts(async () => {
      // Both searches reach the server together, however slow this machine is.
      const resume = ann.network.pause()
      for (const text of ['page', 'schools']) {
        await ann.page.getByRole('searchbox').fill(text)
        await until(() => ann.sent.some(({ input }) => input?.text === text))
      }
      resume()
      await ann.shows(t, '.results li span', ['Write the pricing page'])
      t.equal(await ann.failureOf(({ input }) => input?.text === 'page'), 499)
    })
    await ann.page.keyboard.press('Escape')
  })

  await t.test('streams a summary, and cancels one on the server', async (t) => {
    await ann.button('Summary').click()
    await ann.page.waitForSelector('.summary [aria-busy=false]')
    t.match(await ann.page.textContent('.summary .prose'), /^Website launch has 2 of 8 .*: 2\. $/)

    await ann.withoutTimeouts(async () => {
      const resume = ann.network.pause()
      await ann.button('Write again').click()
      await ann.button('Cancel').click()
      resume()
      await ann.shows(t, '.summary', [])
      t.equal(await ann.failureOf(({ $call }) => $call === 'summary.write'), 499)
    })
  })

  await t.test('shows a card that a script adds over HTTP', async (t) => {
    const post = async (user: string, title: string): Promise<number> => {
      const login = await sendJson(server.http('/kanban/login'), 'POST', { user })
      const token = login.ok ? await login.text() : 'invalid'
      const { status } = await fetch(server.http('/kanban/api/boards/launch/cards'), {
        method: 'POST',
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
        body: JSON.stringify({ title })
      })
      return status
    }
    t.equal(await post('eve', 'From a stranger'), 401)
    t.equal(await post('cy', 'From a viewer'), 403)
    t.equal(await post('bob', ''), 400)
    t.equal(await post('bob', 'From a script'), 201)
    await ann.shows(t, '.card-title:has-text("From a")', ['From a script'])
  })

  await t.test('lets one user edit a card at a time', async (t) => {
    await bob.openCard('From a script')
    await bob.edit('By Bob')
    await ann.shows(t, '.card .lock', ['Bob is editing'])
    await bob.shows(t, '.card .lock', ['You are editing'])
    await ann.openCard('From a script')
    await ann.button('Edit').click()
    await ann.shows(t, 'dialog [role=alert]', ['Bob Lindqvist is editing this card'])
    t.strictSame([...ann.problems, ...bob.problems], [], 'no errors in the console so far')
  })

  await t.test('after a hard cut, keeps the draft and shows the conflict', async (t) => {
    // If the network returned just after a WebSocket had failed, the page would fall back to long
    // polling. The next step needs a WebSocket.
    await bob.page.route('**/ws/kanban*', (route) => route.abort())
    bob.network.disconnect()
    await bob.shows(t, '.board > .notice', STALE)
    await bob.shows(t, 'dialog .notice', ['Reconnecting. Your draft is kept.'])
    await ann.shows(t, '.card .lock', [])
    await ann.button('Try again').click()
    await ann.page.getByLabel('Title').fill('By Ann')
    await ann.button('Save').click()
    await ann.shows(t, 'dialog h2, .lock', ['By Ann'])

    await bob.goOnline()
    await bob.button('Save').click()
    await bob.shows(t, '.conflict strong', ['By Ann'])
    await bob.shows(t, ':focus', ['Save'])
    await bob.page.keyboard.press('Enter')
    await bob.button('Replace with mine').click()
    await ann.shows(t, 'dialog h2, .lock', ['By Bob'])
  })

  await t.test('after a silent cut, has its lock again and sends a comment once', async (t) => {
    await bob.edit('After the tunnel')
    await bob.withoutTimeouts(async () => {
      // The server stores the comment, but its reply is lost. Then nothing passes any more.
      bob.network.isMute = true
      await bob.comment('In a tunnel')
      await ann.shows(t, '.comments .prose', ['In a tunnel'])
      bob.network.blackHole()
      bob.network.isMute = false
    })
    await ann.comment('Are you there?')

    await bob.shows(t, '.comments .prose', ['In a tunnel', 'Are you there?'])
    await bob.button('Send').waitFor()
    t.ok(bob.sent.filter(({ input }) => input?.text === 'In a tunnel').length > 1, 'resent')
    await bob.button('Save').click()
    await ann.shows(t, 'dialog h2, .lock', ['After the tunnel'])
    await ann.shows(t, '.comments .prose', ['In a tunnel', 'Are you there?'])
    await ann.closeDialog()
  })

  await t.test('takes the lock of a demoted member, and the board of a removed one', async (t) => {
    await bob.edit('Too late')
    await ann.button('Members').click()
    await ann.withoutTimeouts(async () => {
      await ann.page.getByLabel('Role of Bob').selectOption('viewer')
      await ann.button('Save Bob Lindqvist').click()
    })
    await bob.shows(t, 'dialog [role=alert]', ['An admin has changed your role'])
    await ann.shows(t, '.card .lock', [])

    await ann.button('Remove Bob Lindqvist').click()
    await bob.shows(t, '.placeholder p', ['You were removed from this board'])
    await ann.shows(t, '.presence li', ['AO'])
    await bob.button('Try again').click()
    await bob.shows(t, '.placeholder p', ['You are not a member of this board'])

    await ann.button('Add Bob Lindqvist').click()
    await ann.shows(t, '.presence li', ['AO', 'BL'])
    await ann.closeDialog()
  })

  await t.test('after a restart, reports the reset and keeps a draft', async (t) => {
    await ann.openCard('Checkout with saved cards')
    await ann.edit('Checkout')
    await ann.button('Save').click()
    await ann.shows(t, 'dialog h2, .lock', ['Checkout'])
    await ann.edit('Quick checkout')
    await ann.shows(t, '.reset', [])

    t.equal(await server.stop(), 0)
    await ann.shows(t, '.board > .notice', STALE)
    await ann.shows(t, '.presence li, .move', [])

    server = await startExample(suite)
    for (const tab of [ann, bob]) {
      tab.network.targetPort = server.port
      await tab.goOnline()
    }
    await ann.shows(t, '.card:has-text("After the tunnel")', [])
    await ann.shows(t, 'dialog .reset', RESET)
    await ann.button('Save').click()
    await ann.shows(t, '.conflict > p', ['A restart of the server has reset this card to:'])
    await ann.button('Replace with mine').click()
    await bob.card('Quick checkout').waitFor()
    await ann.closeDialog()

    await bob.shows(t, '.reset p', RESET)
    await bob.button('Dismiss').click()
    await bob.shows(t, '.reset', [])
    await bob.card('Choose a typeface').getByLabel('Move to In progress').click()
    await ann.shows(t, titlesIn('done'), ['Set up the staging server'])
    await ann.shows(t, '.presence li', ['AO', 'BL'])
  })

  await t.test('keeps a login across a reload, until the token is rejected', async (t) => {
    await bob.page.setViewportSize({ width: 360, height: 740 })
    await bob.page.reload()
    await bob.shows(t, '.board-title .role', ['editor'])
    t.equal(await bob.page.evaluate('document.documentElement.scrollWidth'), 360, 'fits a phone')

    await bob.page.evaluate('sessionStorage.setItem("kanban token", "expired")')
    await bob.page.reload()
    await bob.button('Log in again').click()
    await bob.logIn('Cy')
    await ann.shows(t, '.presence li', ['AO', 'CT'])
  })
})

void t.test('the page runs in StrictMode', { skip }, async (t) => {
  const ann = await openAs(t, (await startExample(t)).port, 'Ann')
  // Only a development build runs effects twice, and a dialog opens in an effect.
  await ann.page.evaluate(`{
    const { showModal } = HTMLDialogElement.prototype
    window.openings = 0
    HTMLDialogElement.prototype.showModal = function () {
      openings++
      showModal.call(this)
    }
  }`)
  await ann.openCard('Choose a typeface')
  t.equal(await ann.page.evaluate('openings'), 2)
  t.strictSame(ann.problems, [])
})

void t.test('an unsent comment is not sent in the name of the next user', { skip }, async (t) => {
  const tab = await openAs(t, (await startExample(t)).port, 'Ann')
  await tab.openCard('Choose a typeface')
  const earlier = await tab.page.locator('.comments .prose').allTextContents()
  tab.network.disconnect()
  await tab.shows(t, '.board > .notice', STALE)
  await tab.comment('I quit')
  await tab.closeDialog()
  tab.page.once('dialog', (confirmation) => confirmation.accept())
  await tab.button('Log out').click()

  tab.network.reconnect()
  await tab.logIn('Bob')
  await tab.openCard('Choose a typeface')
  await tab.comment('Hello')
  await tab.shows(t, '.comments .prose', [...earlier, 'Hello'])
})

void t.test('the page renews its token on its connection', { skip }, async (t) => {
  const { page, problems } = await openAs(t, (await startExample(t)).port, 'Ann')
  const token = jsonwebtoken.sign({ sub: 'ann' }, 'kanban demo', { expiresIn: 20 })
  const frames: string[] = []
  page.on('websocket', (socket) => {
    socket.on('framesent', ({ payload }) => frames.push(String(payload)))
  })
  await page.evaluate(`sessionStorage.setItem('kanban token', '${token}')`)
  await page.reload()
  const readToken = () => page.evaluate<string>("sessionStorage.getItem('kanban token')")
  const renewed = await untilAnswered(readToken, (stored) => stored !== token, 60_000)
  await until(() => frames.some((frame) => frame.endsWith(`+${renewed}`)))
  t.strictSame(problems, [])
})

void t.test('with several workers, the page says what it needs', async (t) => {
  const server = await startExample(t, 0, { WORKERS: '2' })
  const response = await fetch(server.http('/kanban'))
  t.equal(response.status, 503)
  t.match(await response.text(), 'Start the server without WORKERS')
  await server.stop()
})

// The header of the kanban app in Chromium, which `useRefetchOn` keeps current.

const LINKS = 'nav[data-live=true] a'

void t.test('the boards and counts of one user follow the changes of another', {
  skip: skipWithout('chromium')
}, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server.port, 'Ann')
  const dee = await openAs(t, server.port, 'Dee')
  const mobile = await dee.page.locator(`${LINKS}:has(small)`).textContent() as string

  await ann.button('Members').click()
  await ann.button('Add Dee Moreau').click()
  await dee.shows(t, LINKS, ['Website launch6 open', mobile])
  await ann.closeDialog()

  await ann.card('Choose a typeface').getByLabel('Move to In progress').click()
  await dee.shows(t, LINKS, ['Website launch7 open', mobile])

  dee.network.disconnect()
  await dee.shows(t, LINKS, [])
  await ann.card('Choose a typeface').getByLabel('Move to Done').click()
  await ann.shows(t, 'nav [aria-current] small', ['6 open'])
  await dee.goOnline()
  await dee.shows(t, LINKS, ['Website launch6 open', mobile])

  await ann.button('Members').click()
  await ann.button('Remove Dee Moreau').click()
  await dee.shows(t, LINKS, [mobile])
  t.strictSame(ann.problems, [])
})

void t.test("a due date follows the viewer's day, and names another year", { skip }, async (t) => {
  const server = await startExample(t)
  const author = await openBoard(t, server, 'UTC', '2030-01-01T12:00Z')
  await author.getByRole('button', { name: 'New card' }).click()
  await author.getByLabel('Title').fill('Due soon')
  await author.getByLabel('Due date').fill('2030-01-15')
  await author.getByRole('button', { name: 'Add card' }).click()

  for (const [timezoneId, now, badge] of [
    ['America/Los_Angeles', '2030-01-15T16:30-08:00', 'Jan 15'],
    ['America/Los_Angeles', '2030-01-16T00:00-08:00', 'Jan 15, overdue'],
    ['Asia/Kolkata', '2030-01-15T23:59+05:30', 'Jan 15'],
    ['Asia/Kolkata', '2030-01-16T00:00+05:30', 'Jan 15, overdue'],
    ['America/Los_Angeles', '2029-12-31T23:59-08:00', 'Jan 15, 2030'],
    ['Asia/Kolkata', '2031-01-01T00:00+05:30', 'Jan 15, 2030, overdue']
  ] as const) {
    const page = await openBoard(t, server, timezoneId, now)
    t.equal(await page.textContent('.card:has-text("Due soon") .due'), badge, now)
  }
})

void t.test('the demo board has an overdue card where the date is behind UTC', {
  skip
}, async (t) => {
  const server = await startExample(t)
  const midnightUtc = new Date().setUTCHours(0, 0, 0, 0)
  const page = await openBoard(t, server, 'America/Los_Angeles', midnightUtc)
  t.equal(await page.locator('.card .overdue').count(), 1)
})

async function openBoard (
  t: Test, server: ExampleServer, timezoneId: string, now: string | number
): Promise<Page> {
  const { page } = await openPage(t, server.http('/kanban'), { timezoneId })
  await page.clock.setFixedTime(now)
  await page.getByRole('button', { name: 'Ann' }).click()
  await page.waitForSelector('.board[data-live=true]')
  return page
}
