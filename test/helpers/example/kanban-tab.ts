import type { Locator, Page } from 'playwright-core'
import type { Test } from 'tap'
import { openPage } from '../browser.ts'
import { startProxy, type Proxy } from '../proxy.ts'
import { untilAnswered } from '../until.ts'

/**
 * Runs in the page. While `holdsTimeouts` is true, a timer of a second or more starts again when it
 * is due. Playwright's clock would also stop the short timers, which the page needs to render.
 */
const HOLDABLE_TIMEOUTS = `{
  const { setTimeout } = window
  window.holdsTimeouts = false
  window.setTimeout = (task, ms = 0, ...args) => {
    if (ms < 1000) return setTimeout(task, ms, ...args)
    const timer = setInterval(() => {
      if (window.holdsTimeouts) return
      clearInterval(timer)
      task(...args)
    }, ms)
    return timer
  }
}`

/** A browser tab with the kanban app. It reaches the server through its own proxy. */
export class KanbanTab {
  readonly page: Page
  readonly network: Proxy
  readonly problems: string[]
  /** The JSON frames of its WebSockets. */
  readonly sent: any[] = []
  readonly received: any[] = []

  constructor (page: Page, network: Proxy, problems: string[]) {
    this.page = page
    this.network = network
    this.problems = problems
    const recordIn = (frames: unknown[]) => ({ payload }: { payload: string | Buffer }) => {
      if (String(payload).startsWith('{')) frames.push(JSON.parse(String(payload)))
    }
    page.on('websocket', (socket) => {
      socket.on('framesent', recordIn(this.sent)).on('framereceived', recordIn(this.received))
    })
  }

  button (name: string): Locator {
    return this.page.getByRole('button', { name, exact: true })
  }

  card (title: string): Locator {
    return this.page.locator('.card', { hasText: title })
  }

  async logIn (name: string): Promise<void> {
    await this.page.getByRole('button', { name }).click()
    await this.page.waitForSelector('.board[data-live=true]')
  }

  async openCard (title: string): Promise<void> {
    await this.button(title).click()
    await this.page.waitForSelector('.comments h3:not(:has(small))')
  }

  async closeDialog (): Promise<void> {
    await this.page.keyboard.press('Escape')
    await this.page.waitForSelector('dialog', { state: 'detached' })
  }

  /** Edits the open card, and waits until it has the lock. */
  async edit (title: string): Promise<void> {
    await this.button('Edit').click()
    await this.page.getByLabel('Title').fill(title)
    await this.page.waitForSelector('dialog .primary[aria-disabled=false]')
  }

  async comment (text: string): Promise<void> {
    await this.page.getByLabel('Add a comment').fill(text)
    await this.page.keyboard.press('Enter')
  }

  /** Keeps the page's pings and calls from timing out, however long these steps take. */
  async withoutTimeouts (steps: () => Promise<void>): Promise<void> {
    await this.page.evaluate('holdsTimeouts = true')
    await steps()
    await this.page.evaluate('holdsTimeouts = false')
  }

  /** Restores the network, and notifies the page as a browser does. */
  async goOnline (): Promise<void> {
    this.network.reconnect()
    await this.page.evaluate('dispatchEvent(new Event("online"))')
    await this.page.waitForSelector('.board[data-live=true]')
  }

  /** Resolves with the status code of the error in the reply to the latest call that matches. */
  async failureOf (isWanted: (call: any) => boolean): Promise<number | undefined> {
    const findReply = async (): Promise<any> => {
      const call = this.sent.findLast(isWanted)
      return call && this.received.find(({ $reply }) => $reply === call.ref)
    }
    const reply = await untilAnswered(findReply, (found) => found !== undefined)
    return reply.error?.statusCode
  }

  /** Asserts that the elements of a selector come to have exactly these texts. */
  async shows (t: Test, selector: string, expected: string[]): Promise<void> {
    const isExpected = (texts: string[]): boolean => texts.join('\n') === expected.join('\n')
    const read = (): Promise<string[]> => this.page.locator(selector).allTextContents()
    t.strictSame(await untilAnswered(read, isExpected, 40_000), expected, selector)
  }
}

/** Follows the link of the start page, and logs in. */
export async function openAs (t: Test, port: number, name: string): Promise<KanbanTab> {
  const network = await startProxy(t, port)
  const { page, problems } = await openPage(t, `http://127.0.0.1:${network.port}/`)
  await page.addInitScript(HOLDABLE_TIMEOUTS)
  await page.getByRole('link', { name: 'Kanban board' }).click()
  await page.waitForSelector('.login')
  const tab = new KanbanTab(page, network, problems)
  await tab.logIn(name)
  return tab
}
