// Drives a stock Firefox over WebDriver BiDi. Playwright needs commands that the ESR lacks.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Test } from 'tap'
import { WebSocket } from 'ws'
import { createFolder } from '../brokers.ts'
import { killAtExit } from '../server-process.ts'
import { untilAnswered } from '../until.ts'

const TIMEOUT_MS = 60_000
/** WebDriver's code point for that key. */
const ENTER = '\ue007'
/** Firefox logs a failed or interrupted WebSocket like an uncaught error. */
const SOCKET_NOTICE = /connection to (the server at )?ws:/

export class Firefox {
  /** The uncaught errors of all pages. */
  readonly problems: string[] = []
  readonly #socket: WebSocket
  readonly #pending = new Map<number, (response: any) => void>()
  #lastId = 0

  private constructor (socket: WebSocket) {
    this.#socket = socket
    socket.on('message', (data) => {
      const message = JSON.parse(String(data))
      const { type, text } = message.params ?? {}
      if (type === 'javascript' && !SOCKET_NOTICE.test(text)) this.problems.push(text)
      this.#pending.get(message.id)?.(message)
    })
  }

  static async start (t: Test): Promise<Firefox> {
    const socket = new WebSocket(`${await launch(t)}/session`)
    await once(socket, 'open')
    t.teardown(() => socket.terminate())
    const firefox = new Firefox(socket)
    await firefox.call('session.new', { capabilities: {} })
    await firefox.call('session.subscribe', { events: ['log.entryAdded'] })
    return firefox
  }

  /** Opens a window that shares no storage with the others. */
  async open (url: string): Promise<FirefoxPage> {
    const { userContext } = await this.call('browser.createUserContext', {})
    const { context } = await this.call('browsingContext.create', { type: 'window', userContext })
    const page = new FirefoxPage(this, context)
    await page.goTo(url)
    return page
  }

  async call (method: string, params: object): Promise<any> {
    const id = ++this.#lastId
    this.#socket.send(JSON.stringify({ id, method, params }))
    const response = await new Promise<any>((resolve) => { this.#pending.set(id, resolve) })
    this.#pending.delete(id)
    if (response.type === 'error') throw new Error(`${method}: ${response.message}`)
    return response.result
  }
}

export class FirefoxPage {
  readonly firefox: Firefox
  readonly context: string

  constructor (firefox: Firefox, context: string) {
    this.firefox = firefox
    this.context = context
  }

  async goTo (url: string): Promise<void> {
    const { context } = this
    await this.firefox.call('browsingContext.navigate', { context, url, wait: 'complete' })
  }

  async reload (): Promise<void> {
    await this.firefox.call('browsingContext.reload', { context: this.context, wait: 'complete' })
  }

  async valueIn (selector: string): Promise<string> {
    return (await this.#evaluate(`${allOf(selector)}[0].value`)).value
  }

  /** Waits for the first element of a selector whose text contains `text`. */
  async find (selector: string, text = ''): Promise<{ sharedId: string }> {
    const search = `${allOf(selector)}
      .find((element) => element.textContent.includes(${JSON.stringify(text)}))`
    return untilAnswered(() => this.#evaluate(search), ({ type }) => type === 'node', TIMEOUT_MS)
  }

  /** Clicks with the mouse at the centre of an element, and so on whatever covers it. */
  async click (selector: string, text = ''): Promise<void> {
    const element = await this.find(selector, text)
    await this.#perform('pointer', [
      { type: 'pointerMove', x: 0, y: 0, origin: { type: 'element', element } },
      { type: 'pointerDown', button: 0 },
      { type: 'pointerUp', button: 0 }
    ])
  }

  /** Types into a field, and presses Enter. */
  async submit (selector: string, text: string): Promise<void> {
    await this.type(selector, text + ENTER)
  }

  async type (selector: string, text: string): Promise<void> {
    await this.click(selector)
    await this.#perform('key', [...text].flatMap((value) =>
      [{ type: 'keyDown', value }, { type: 'keyUp', value }]))
  }

  /** Asserts that the elements of a selector come to have exactly these texts. */
  async shows (t: Test, selector: string, expected: string[]): Promise<void> {
    const read = async (): Promise<string[]> => {
      const { value } = await this.#evaluate(`${allOf(selector)}.map((each) => each.textContent)`)
      return value.map((text: { value: string }) => text.value)
    }
    const isExpected = (texts: string[]): boolean => texts.join('\n') === expected.join('\n')
    t.strictSame(await untilAnswered(read, isExpected, TIMEOUT_MS), expected, selector)
  }

  async #evaluate (expression: string): Promise<any> {
    const { result, exceptionDetails } = await this.firefox.call('script.evaluate', {
      expression, target: { context: this.context }, awaitPromise: false
    })
    if (exceptionDetails !== undefined) throw new Error(exceptionDetails.text)
    return result
  }

  async #perform (type: 'pointer' | 'key', actions: object[]): Promise<void> {
    const { context } = this
    await this.firefox.call('input.performActions', {
      context, actions: [{ type, id: type, actions }]
    })
  }
}

function allOf (selector: string): string {
  return `[...document.querySelectorAll(${JSON.stringify(selector)})]`
}

/** Resolves with the address of the remote agent, which also turns off Firefox's own requests. */
async function launch (t: Test): Promise<string> {
  const folder = createFolder(t)
  const args = ['--headless', '--no-remote', '--remote-debugging-port', '0', '--profile', folder]
  const child = spawn('firefox-esr', args, {
    env: { PATH: process.env['PATH'], HOME: folder }, stdio: ['ignore', 'ignore', 'pipe']
  })
  killAtExit(child)
  const exited = once(child, 'close')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
  })
  for await (const line of createInterface({ input: child.stderr })) {
    const address = /WebDriver BiDi listening on (\S+)/.exec(line)?.[1]
    if (address === undefined) continue
    child.stderr.resume()
    return address
  }
  throw new Error(`firefox-esr ended with ${(await exited)[0]} before it listened`)
}
