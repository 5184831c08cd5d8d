// The kanban board in Chromium, after repeated presses, lost replies and changes by somebody else.
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { startExample } from '../../helpers/example.ts'
import { openAs, type KanbanTab } from '../../helpers/example/kanban-tab.ts'
import { until } from '../../helpers/until.ts'
import { doubleClick } from '../double-click.ts'

const skip = skipWithout('chromium')
const MAY_BE_SAVED =
  'The connection failed, so this may have been saved. Check before you repeat it.'
const DRAFTS = '.drafts li > :is(strong, .prose, small)'

/** Runs in the page, and notices a warning about a deleted card, however briefly it is shown. */
const RECORD_WARNINGS = `
  window.hasWarned = false
  new MutationObserver(() => {
    hasWarned ||= document.body.textContent.includes('no longer exists')
  }).observe(document.body, { childList: true, subtree: true })
`

void t.test('the kanban board', { skip, timeout: 280_000 }, async (t) => {
  const server = await startExample(t)
  const ann = await openAs(t, server.port, 'Ann')
  const bob = await openAs(t, server.port, 'Bob')
  // A page that has fallen back to long polling would record no frames.
  await bob.page.route('**/ws/kanban*', (route) => route.abort())

  t.beforeEach(async () => {
    for (const tab of [ann, bob]) {
      tab.network.reconnect()
      await tab.page.reload()
      await tab.page.waitForSelector('.board[data-live=true]')
      tab.sent.length = 0
    }
  })

  async function deleteAsAnn (title: string): Promise<void> {
    await ann.openCard(title)
    ann.page.once('dialog', (confirmation) => confirmation.accept())
    await ann.button('Delete').click()
    await ann.card(title).waitFor({ state: 'detached' })
  }

  await t.test('a double click on an arrow moves one card', async (t) => {
    const arrow = ann.card('Choose a typeface').getByLabel('Move to In progress')
    await doubleClick(arrow, () => ann.shows(t, '[data-column=doing] h2 small', ['3 of 3']))
    await ann.openCard('Choose a typeface')
    t.equal(ann.sent.filter(({ $call }) => $call === 'cards.move').length, 1)
  })

  await t.test('a double click on Summary leaves it open', async (t) => {
    await doubleClick(ann.button('Summary'), () => ann.page.waitForSelector('.summary'))
    t.equal(await ann.page.locator('.summary').count(), 1)
  })

  await t.test('a repeated Enter neither undoes nor submits what the first did', async (t) => {
    for (const [name, opened] of [['Summary', '.summary'], ['Members', 'dialog']] as const) {
      await ann.button(name).press('Enter')
      await ann.page.waitForSelector(opened)
      await ann.page.keyboard.press('Enter')
      t.equal(await ann.page.locator(opened).count(), 1, name)
    }
    await ann.closeDialog()

    await ann.openCard('Choose a typeface')
    await ann.button('Edit').press('Enter')
    await ann.page.waitForSelector('dialog .primary[aria-disabled=false]')
    await ann.page.keyboard.press('Enter')
    await ann.page.keyboard.press('Tab')
    t.equal(await ann.page.getByLabel('Title').and(ann.page.locator(':focus')).count(), 1)
    t.strictSame(await callsOf(ann, 'cards.update'), [])
    await ann.closeDialog()

    // A key that is held down repeats.
    const { keyboard } = ann.page
    await ann.button('New card').click()
    await ann.page.getByLabel('Description').focus()
    await keyboard.down('Enter')
    await keyboard.down('Enter')
    await keyboard.up('Enter')
    t.equal(await ann.page.getByLabel('Description').inputValue(), '\n\n')

    // The summary has a Cancel button too while it streams.
    await ann.page.locator('dialog').getByRole('button', { name: 'Cancel' }).focus()
    await keyboard.down('Enter')
    await ann.shows(t, ':focus', ['New card'])
    await keyboard.down('Enter')
    await keyboard.up('Enter')
    t.equal(await ann.page.locator('dialog').count(), 0)
  })

  await t.test('a second press neither undoes Remove or Add, nor grants a role', async (t) => {
    const { keyboard, mouse } = ann.page
    const remove = ann.button('Remove Cy Tanaka')
    const add = ann.button('Add Cy Tanaka')
    await ann.button('Members').click()

    // A reconnect would remove the controls, and with them the focus.
    await ann.withoutTimeouts(async () => {
      for (const [button, opposite] of [[remove, add], [add, remove]] as const) {
        await button.press('Enter')
        await opposite.waitFor()
        await keyboard.press('Enter')
        await ann.shows(t, '.members li:focus .avatar', ['CT'])
      }
      for (const width of [360, 1280]) {
        await ann.page.setViewportSize({ width, height: 720 })
        for (const [button, opposite] of [[remove, add], [add, remove]] as const) {
          await button.click()
          await opposite.waitFor()
          // Too late for a double click.
          await mouse.down()
          await mouse.up()
        }
      }
      t.equal((await callsOf(ann, 'members.remove')).length, 3)
      t.equal((await callsOf(ann, 'members.save')).length, 3)

      ann.sent.length = 0
      for (const key of ['ArrowDown', 'ArrowDown', 'ArrowUp']) {
        await ann.page.getByLabel('Role of Cy').press(key)
      }
      t.strictSame(await callsOf(ann, 'members.save'), [])

      await keyboard.press('Tab')
      await keyboard.press('Enter')
    })
    await bob.button('Members').click()
    await bob.shows(t, '.members li:has-text("Cy") .role', ['editor'])
  })

  await t.test('a reopened card shows its pending comment, and sends it once', async (t) => {
    await bob.openCard('Choose a typeface')
    await goOffline(t, bob)
    await bob.comment('Serif?')
    await bob.closeDialog()
    await bob.shows(t, DRAFTS, ['Comment on “Choose a typeface”', 'Serif?', 'Sending…'])

    await bob.button('Choose a typeface').click()
    t.equal(await bob.page.getByLabel('Add a comment').inputValue(), 'Serif?')
    await bob.page.getByLabel('Add a comment').press('Enter')
    await bob.goOnline()
    await bob.button('Send').waitFor()
    await bob.shows(t, '.comments .prose', ['Serif?'])
    await bob.closeDialog()
    await bob.shows(t, DRAFTS, [])
  })

  await t.test('keeps a pending comment and an edit whose card is deleted', async (t) => {
    await bob.openCard('Redirect the old blog addresses')
    await bob.edit('Redirect everything')
    await goOffline(t, bob)
    await bob.comment('Nearly done')
    await ann.shows(t, '.card .lock', [])
    await deleteAsAnn('Redirect the old blog addresses')
    await bob.goOnline()
    await bob.shows(t, '.board > .notice p', ['The card no longer exists.'])
    await bob.shows(t, DRAFTS, [
      'Changes to “Redirect the old blog addresses”', 'Redirect everything', 'Not saved',
      'Comment on “Redirect the old blog addresses”', 'Nearly done', 'This card does not exist'
    ])
    bob.page.once('dialog', (confirmation) => confirmation.accept())
    await bob.button('Discard').first().click()
    await bob.shows(t, '.drafts:focus .prose', ['Nearly done'])

    // The next draft has moved under the pointer.
    bob.page.once('dialog', (confirmation) => confirmation.dismiss())
    await bob.button('Discard').click()
    await bob.shows(t, '.drafts .prose', ['Nearly done'])
  })

  await t.test('warns those who have a deleted card open, but not its deleter', async (t) => {
    await bob.openCard('Set up the staging server')
    await ann.page.evaluate(RECORD_WARNINGS)
    await deleteAsAnn('Set up the staging server')
    await bob.shows(t, '.board > .notice p', ['The card no longer exists.'])
    // The reply follows the broadcast.
    await ann.failureOf(({ $call }) => $call === 'cards.delete')
    await ann.button('Members').click()
    t.notOk(await ann.page.evaluate('hasWarned'))
  })

  await t.test('warns a user whose own deletion was rejected earlier', async (t) => {
    await addCard(ann, 'Contested')
    await ann.openCard('Contested')
    await ann.edit('Mine')
    await bob.openCard('Contested')
    bob.page.once('dialog', (confirmation) => confirmation.accept())
    await bob.button('Delete').click()
    await bob.shows(t, 'dialog [role=alert]', ['Ann Okafor is editing this card'])
    await ann.button('Cancel').click()
    await ann.closeDialog()
    await deleteAsAnn('Contested')
    await bob.shows(t, '.board > .notice p', ['The card no longer exists.'])
  })

  await t.test('restores a draft after Escape, and asks before a reload discards it', async (t) => {
    await bob.button('New card').click()
    await bob.page.getByLabel('Title').fill('Half a thought')
    await bob.closeDialog()
    await bob.button('New card').click()
    t.equal(await bob.page.getByLabel('Title').inputValue(), 'Half a thought')

    const questions: string[] = []
    bob.page.once('dialog', (question) => {
      questions.push(question.type())
      return question.accept()
    })
    await bob.page.reload()
    t.strictSame(questions, ['beforeunload'])
  })

  await t.test('Cancel withdraws a new card that waits for the connection', async (t) => {
    await goOffline(t, bob)
    await addCard(bob, 'Waiting: cancelled')
    await bob.button('Cancel').click()
    await bob.shows(t, DRAFTS, [])
    await addCard(bob, 'Waiting: wanted')
    await bob.goOnline()
    await ann.shows(t, '.card-title:has-text("Waiting")', ['Waiting: wanted'])
    await bob.shows(t, 'dialog', [])
  })

  await t.test('a card that is cancelled too late is reported, and not added twice', async (t) => {
    await loseReply(bob, async () => {
      await addCard(bob, 'Too late')
      await ann.card('Too late').waitFor()
      await bob.button('Cancel').click()
    })
    await bob.shows(t, DRAFTS, [
      'New card on “Website launch”', 'Too late',
      'This had already been sent, so it may have been saved.'
    ])
    await bob.goOnline()
    await bob.button('New card').click()
    await bob.button('Add card').click()
    await bob.shows(t, 'dialog', [])
    await bob.shows(t, '.card-title:has-text("Too late")', ['Too late'])
  })

  await t.test('a Save without a reply may have been saved, and can be repeated', async (t) => {
    await bob.openCard('Illustrations for empty states')
    await bob.edit('Drawings')
    await loseReply(bob, async () => {
      await bob.button('Save').click()
      await ann.card('Drawings').waitFor()
    })
    await bob.shows(t, 'form [role=alert]', [MAY_BE_SAVED])
    await bob.goOnline()
    await bob.button('Save').click()
    await bob.button('Edit').waitFor()
  })

  await t.test('a move without a reply may have been saved', async (t) => {
    await loseReply(bob, async () => {
      await bob.card('New home page layout').getByLabel('Move to Done').click()
      await ann.page.waitForSelector('[data-column=done] >> text=New home page layout')
    })
    await bob.shows(t, '.toast p', [MAY_BE_SAVED])
  })

  await t.test('a removed member keeps his draft, and returns when he is added', async (t) => {
    await bob.openCard('Choose a typeface')
    await bob.page.getByLabel('Add a comment').fill('One more thing')
    await ann.button('Members').click()
    await doubleClick(ann.button('Remove Bob Lindqvist'), () => {
      return ann.button('Add Bob Lindqvist').waitFor()
    })
    await bob.shows(t, '.placeholder p', ['You were removed from this board'])
    t.strictSame(ann.sent.filter(({ $call }) => $call === 'members.save'), [], 'a double click')
    await bob.shows(t, '.drafts .prose', ['One more thing'])

    await ann.button('Add Bob Lindqvist').click()
    await bob.shows(t, '.board-title .role', ['viewer'])
  })
})

void t.test('the page explains its failures in plain words', { skip }, async (t) => {
  const tab = await openAs(t, (await startExample(t)).port, 'Ann')
  await tab.page.evaluate(`location.hash = '${'x'.repeat(65)}'`)
  await tab.shows(t, '.placeholder p', ['The server has rejected this as invalid.'])

  await tab.page.addInitScript(`window.WebSocket = class extends WebSocket {
    constructor (url) { super(String(url).replace('/ws/kanban', '/missing')) }
  }`)
  await tab.page.route('**/ws/kanban*', (route) => {
    const isOpening = route.request().postData()?.startsWith('open')
    return isOpening ? route.fulfill({ status: 403 }) : route.continue()
  })
  await tab.page.reload()
  await tab.shows(t, '.status', ['Rejected by the server'])

  await tab.button('Log out').click()
  await tab.page.route('**/kanban/login', (route) => route.abort())
  await tab.page.getByRole('button', { name: 'Bob' }).click()
  await tab.shows(t, '[role=alert]', ['The login has failed. Try again later.'])
})

void t.test('the page says that its list of boards has failed to load', { skip }, async (t) => {
  const { page } = await openPage(t, 'about:blank')
  let isFailing = true
  await page.routeWebSocket('**/ws/kanban*', (socket) => {
    const server = socket.connectToServer()
    socket.onMessage((frame) => {
      server.send(isFailing ? String(frame).replace('boards.list', 'boards.missing') : frame)
    })
  })
  await page.goto((await startExample(t)).http('/kanban#launch'))
  await page.getByRole('button', { name: 'Ann' }).click()
  const retry = page.getByRole('button', { name: 'Boards not loaded. Try again' })
  await retry.waitFor()
  isFailing = false
  await retry.click()
  await page.getByRole('link', { name: 'Website launch' }).waitFor()
  t.equal(await retry.count(), 0)
})

void t.test('a login without a response fails, and can be repeated', { skip }, async (t) => {
  const { page } = await openPage(t, (await startExample(t)).http('/kanban'))
  await page.clock.install()
  await page.route('**/kanban/login', () => {}, { times: 1 })
  await page.getByRole('button', { name: 'Ann' }).click()
  await page.clock.fastForward(10_000)
  t.equal(await page.textContent('[role=alert]'), 'The login has failed. Try again later.')
  await page.getByRole('button', { name: 'Ann' }).click()
  await page.waitForSelector('.board')
})

/** Returns the calls of a procedure that the tab has made so far. */
async function callsOf (tab: KanbanTab, procedure: string): Promise<unknown[]> {
  // Frames are recorded in order, so the record is complete once it has a later call.
  const start = tab.sent.length
  await until(async () => {
    // This makes TanStack Query fetch again.
    await tab.page.evaluate('dispatchEvent(new Event("visibilitychange"))')
    return tab.sent.slice(start).some(({ $call }) => $call === 'boards.list')
  })
  return tab.sent.filter(({ $call }) => $call === procedure)
}

async function goOffline (t: Test, tab: KanbanTab): Promise<void> {
  tab.network.disconnect()
  await tab.shows(t, '.board > .notice', ['Reconnecting. This board may be out of date.'])
}

/** Runs steps whose calls reach the server, and then disconnects before any reply has arrived. */
function loseReply (tab: KanbanTab, steps: () => Promise<void>): Promise<void> {
  return tab.withoutTimeouts(async () => {
    tab.network.isMute = true
    await steps()
    tab.network.isMute = false
    tab.network.disconnect()
  })
}

async function addCard (tab: KanbanTab, title: string): Promise<void> {
  await tab.button('New card').click()
  await tab.page.getByLabel('Title').fill(title)
  await tab.button('Add card').click()
}
