import { once } from 'node:events'
import { Agent, request, type IncomingHttpHeaders, type IncomingMessage } from 'node:http'
import { connect as connectTcp, type Socket } from 'node:net'
import { connect, type Client, type WebSocketConstructor } from '../../../src/client/index.ts'
import { PollingWebSocket } from '../../../src/client/polling/index.ts'
import type { UrlFunction } from '../../../src/client/types.ts'
import type { WebsocketOptions } from '../../../src/index.ts'
import { findInternals } from '../../../src/server/plugin/plugin.ts'
import { ManualClock } from '../../../src/testing/manual-clock.ts'
import { readFrame } from '../frames.ts'
import {
  echo, startRoute, type App, type Handler, type ServerOptions, type Teardown, type TestServer
} from '../server.ts'
import { turns, until } from '../until.ts'

export const TYPE = 'application/x-websock-polling'

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

const agent = new Agent({ keepAlive: true })

/** Starts a server whose route at `/` accepts long polling. */
export function startPolling (
  t: Teardown, handler: Handler = echo, options: WebsocketOptions = {}, server: ServerOptions = {}
): Promise<TestServer> {
  // The raw clients of these tests do not answer a close frame.
  const websock = { drain: { timeoutMs: 50 }, ...server.websock }
  return startRoute(t, handler, { longPolling: true, ...options }, { ...server, websock })
}

/** Sends one request of the protocol. */
export async function post (
  url: string, body: string | Buffer, headers: Record<string, string> = {}
): Promise<Answer> {
  const sent = request(url, { method: 'POST', agent, headers: { accept: TYPE, ...headers } })
  const [response] = await once(sent.end(body), 'response') as [IncomingMessage]
  const received = Buffer.concat(await response.toArray())
  return { status: response.statusCode ?? 0, headers: response.headers, body: received }
}

/** A connection whose requests a test makes one by one. */
export class RawConnection {
  readonly url: string
  readonly token: string

  constructor (url: string, token: string) {
    this.url = url
    this.token = token
  }

  static async open (url: string): Promise<RawConnection> {
    const { status, body } = await post(url, 'open ')
    if (status !== 200) throw new Error(`rejected with ${status}`)
    return new RawConnection(url, String(body).trim())
  }

  /** The same connection, through another node. */
  via (url: string): RawConnection { return new RawConnection(url, this.token) }

  poll (offset: number): Promise<Answer> { return post(this.url, `poll ${this.token} ${offset}`) }

  send (offset: number, bytes: Buffer): Promise<Answer> {
    return post(this.url, Buffer.concat([Buffer.from(`send ${this.token} ${offset}\n`), bytes]))
  }
}

/** Returns a well-formed token that names the same node as `token`, and belongs to nobody. */
export function falseToken (token: string, number = 0): string {
  return `${token.slice(0, 12)}.${String(number).padStart(22, '0')}`
}

/** Returns the payloads of the server's frames, as text. */
export function textsOf ({ body }: Answer): string[] {
  const texts: string[] = []
  for (let at = 0; at < body.length;) {
    const frame = readFrame(body, at)
    if (typeof frame === 'number') throw new Error('an incomplete frame')
    texts.push(String(frame.payload))
    at += frame.size
  }
  return texts
}

/** Opens a TCP connection that collects what it receives. */
export function openSocket (t: Teardown, port: number): { socket: Socket, received: () => string } {
  const socket = connectTcp(port, '127.0.0.1')
  let received = ''
  socket.on('data', (chunk: Buffer) => { received += chunk.toString('latin1') })
  // The server resets a connection whose request it does not read.
  socket.on('error', () => {})
  t.teardown(() => socket.destroy())
  return { socket, received: () => received }
}

/** The head of a request. Without a length, its body is chunked. */
export function headOf (length?: number): string {
  const framing = length === undefined ? 'transfer-encoding: chunked' : `content-length: ${length}`
  return `POST / HTTP/1.1\r\nhost: localhost\r\naccept: ${TYPE}\r\n${framing}\r\n\r\n`
}

/** A fake clock for an app, which shows when a request has started its timer. */
export class TestClock extends ManualClock {
  readonly #started: number[] = []

  constructor (app: App) {
    super()
    const { loop } = findInternals(app)!
    loop.clock = this
    // A busy test machine must not count as a stall, which extends timeouts.
    loop.recentStallMs = () => 0
  }

  override setTimeout (task: () => void, ms: number): ReturnType<ManualClock['setTimeout']> {
    this.#started.push(ms)
    return super.setTimeout(task, ms)
  }

  /** Resolves when `count` more timers of this length have been started. */
  async started (ms: number, count = 1): Promise<void> {
    const total = (): number => this.#started.filter((each) => each === ms).length
    const target = total() + count
    await until(() => total() >= target, `${count} timers of ${ms} ms`)
  }

  /** Resolves when the next poll is held. Its body and its wait each start a timer of 20 s. */
  pollIsHeld (): Promise<void> { return this.started(20_000, 2) }

  pass (ms: number): Promise<void> { return this.advance(ms, turns) }
}

/** A client of the library, with the messages that it has received and its close codes. */
export interface Recorded {
  readonly client: Client<{ send: any, receive: any }>
  readonly messages: any[]
  readonly codes: number[]
  readonly opened: () => Promise<void>
}

export function dial (
  t: Teardown,
  url: string | UrlFunction,
  WebSocket: WebSocketConstructor = PollingWebSocket,
  options: object = {}
): Recorded {
  const messages: unknown[] = []
  const codes: number[] = []
  const client = connect<{ send: any, receive: any }>(url, {
    WebSocket,
    firstWaitMs: 20,
    maxWaitMs: 100,
    giveUp: {},
    onMessage: (message) => { messages.push(message) },
    ...options
  })
  client.subscribe((state) => { if ('code' in state) codes.push(state.code) })
  t.teardown(() => client.close())
  const opened = (): Promise<void> => until(() => client.getSnapshot().status === 'open', 'open')
  return { client, messages, codes, opened }
}
