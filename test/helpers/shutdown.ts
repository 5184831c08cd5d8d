import type { WebsocketOptions } from '../../src/index.ts'
import type { FrozenClock } from './frozen-clock.ts'
import { closeFrame, openRaw, text, wire, type RawClient } from './raw.ts'
import { startRoute, type Handler, type LogLine, type Teardown, type TestServer } from './server.ts'
import { gate, until } from './until.ts'

/** The token of a client that resends what the server has not begun. */
export const TOKEN = 'websock-handover=123456789012345r'
/** The token of a client with `onOpen`, which may be unable to. */
export const ON_OPEN_TOKEN = 'websock-handover=123456789012345f'

/** A receipt, as `wire` shows it. */
export const receipt = (token: string, fields: object) => `text ${token}${JSON.stringify(fields)}`

/** For tests on the real clock, in which no time limit may expire. */
export const PATIENT = { terminateTimeoutMs: 600_000, closeTimeoutMs: 600_000 }

export const pause = (ms: number) => new Promise<void>((resolve) => { setTimeout(resolve, ms) })

/**
 * Lets time pass in steps of 100 ms. An expired time limit takes effect after a real timer of 0 ms,
 * which each step follows with one of its own.
 */
export async function pass (clock: FrozenClock, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    await clock.advance(100)
    await pause(0)
  }
}

/** A route that records its messages, and one raw client. The message `slow` awaits `release`. */
export class Recorder {
  /** The messages that have been handled, followed by `terminate` and its reason. */
  readonly events: string[] = []
  readonly #gate = gate()
  readonly release = this.#gate.open
  server!: TestServer
  client!: RawClient
  ws: any

  /** `handler` replaces callbacks. Its `handleIn` runs before the message is recorded. */
  async start (
    t: Teardown, options: WebsocketOptions, handler: Handler = {}, path = '/'
  ): Promise<this> {
    this.server = await startRoute(t, {
      init: (_args, ws) => { this.ws = ws },
      terminate: ({ type }) => { this.events.push(`terminate ${type}`) },
      ...handler,
      handleIn: async (message, state, ws) => {
        if (message.data === 'slow') await this.#gate.opened
        const result = await handler.handleIn?.(message, state, ws)
        this.events.push(String(message.data))
        return result ?? ws.push(`got ${message.data}`)
      }
    }, options, { level: 'info' })
    this.client = await openRaw(t, this.server.port, { path })
    t.teardown(this.release)
    return this
  }

  get stats () { return this.server.app.websock.stats().routes['/'] }
  get wire (): string[] { return wire(this.client) }
  get warnings (): LogLine[] { return this.server.logs.filter(({ level }) => level >= 40) }

  write (...messages: string[]): void {
    this.client.write(Buffer.concat(messages.map((message) => text(message))))
  }

  /** Sends messages, and waits until the server has read them. */
  async send (...messages: string[]): Promise<void> {
    const before = this.stats?.bytesReceived
    this.write(...messages)
    await until(() => this.stats?.bytesReceived !== before)
  }

  /** Sends a close frame, and waits until the server has read it. */
  async sendClose (): Promise<void> {
    const before = this.stats?.bytesReceived
    this.client.write(closeFrame(1000))
    await until(() => this.stats?.bytesReceived !== before)
  }

  /** Waits until the server asks a client with receipts to pause, and confirms that. */
  async confirmPause (token = ON_OPEN_TOKEN): Promise<void> {
    await until(() => this.wire.some((frame) => frame.includes('"pause"')))
    this.write(`${token}.`)
  }

  drain (): Promise<number> { return this.server.app.websock.drain() }

  untilCloseFrame (): Promise<void> {
    return until(() => this.wire.some((frame) => frame.startsWith('close')))
  }

  /** Waits for the entry `websocket closed`. */
  async closingEntry (): Promise<LogLine> {
    const find = () => this.server.logs.find(({ msg }) => msg === 'websocket closed')
    await until(() => find() !== undefined)
    return find() as LogLine
  }
}
