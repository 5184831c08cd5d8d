import type { Page } from 'playwright-core'
import type { Test } from 'tap'
import { openPage } from '../helpers/browser.ts'
import { startProxy, type Proxy } from '../helpers/proxy.ts'
import { untilAnswered } from '../helpers/until.ts'

/** A browser tab with the inbox. It reaches the server through its own proxy. */
export class InboxPage {
  constructor (readonly page: Page, readonly network: Proxy, readonly problems: string[]) {}

  async logIn (name: string): Promise<void> {
    await this.page.getByRole('button', { name: `Log in as ${name}` }).click()
    await this.page.waitForSelector('nav a')
  }

  /** Clicks a conversation in the list. */
  async select (customer: string): Promise<void> {
    await this.page.getByRole('link', { name: customer }).click()
    await this.page.waitForSelector(`nav [aria-current]:has-text("${customer}")`)
  }

  /** Selects a conversation, and waits until it is joined. */
  async open (customer: string): Promise<void> {
    await this.select(customer)
    await this.page.waitForSelector(`.question:has-text("${customer}")`)
  }

  async say (text: string): Promise<void> {
    await this.page.getByLabel('Reply').fill(text)
    await this.page.keyboard.press('Enter')
  }

  async sendVoucher (euros: number): Promise<void> {
    await this.page.getByLabel('Amount in euros').fill(String(euros))
    await this.page.keyboard.press('Enter')
  }

  async goOffline (): Promise<void> {
    this.network.disconnect()
    await this.page.waitForSelector('.status:not([data-status=open])')
  }

  /** Restores the network, and notifies the page as a browser does. */
  async goOnline (): Promise<void> {
    this.network.reconnect()
    await this.page.evaluate('dispatchEvent(new Event("online"))')
    await this.page.waitForSelector('.status[data-status=open]')
  }

  textsOf (selector: string): Promise<string[]> {
    return this.page.locator(selector).allTextContents()
  }

  /** Asserts that the elements of a selector come to have exactly these texts. */
  async shows (t: Test, selector: string, expected: string[]): Promise<void> {
    const isExpected = (texts: string[]): boolean => texts.join('\n') === expected.join('\n')
    const texts = await untilAnswered(() => this.textsOf(selector), isExpected, 30_000)
    t.strictSame(texts, expected, selector)
  }
}

/** Opens the inbox at its login screen. */
export async function openInbox (t: Test, server: { port: number }): Promise<InboxPage> {
  const network = await startProxy(t, server.port)
  const { page, problems } = await openPage(t, `http://127.0.0.1:${network.port}/inbox`)
  return new InboxPage(page, network, problems)
}

/** Opens the inbox, logs in, and opens the conversation with Maya. */
export async function openAs (t: Test, server: { port: number }, name: string): Promise<InboxPage> {
  const inbox = await openInbox(t, server)
  await inbox.logIn(name)
  await inbox.open('Maya')
  return inbox
}
