import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { type WebSocket, WebSocketServer } from 'ws'
import {
  connect as connectClient, type Client, type ClientOptions, type ClientState
} from '../../../src/client/index.ts'
import type { Teardown } from '../server.ts'
import { ignoreMissingReceipts } from './simulation.ts'

export interface Message {
  readonly event: string
  readonly ref?: string | number
  readonly n?: number
  readonly text?: string
}
export interface Chat { readonly send: Message, readonly receive: Message }
export type TestClient = Client<Chat>

/** Connects a client with a short backoff. It is closed when the test ends. */
export function connect (
  t: Teardown, url: Parameters<typeof connectClient>[0],
  options: ClientOptions<Chat, 'event', 'ref'> = {}
): TestClient {
  const waits = { firstWaitMs: 20, maxWaitMs: 100 }
  const client = connectClient<Chat>(url, { ...waits, ...options })
  t.teardown(() => client.close())
  return client
}

/** Resolves with the current or next state that has this status. */
export function until<S extends ClientState['status']> (
  client: TestClient, status: S
): Promise<Extract<ClientState, { status: S }>> {
  const { promise, resolve } = defer<Extract<ClientState, { status: S }>>(`state ${status}`)
  const end = client.subscribe((state) => { if (state.status === status) resolve(state as never) })
  return promise.finally(end)
}

/** Returns a promise and its resolve function. The promise rejects after 20 s. */
export function defer<T> (what: string): { promise: Promise<T>, resolve: (value: T) => void } {
  let resolve!: (value: T) => void
  const promise = new Promise<T>((_resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no ${what} within 20 s`)), 20_000)
    resolve = (value) => { clearTimeout(timer); _resolve(value) }
  })
  return { promise, resolve }
}

/** Replaces `now` of a clock until the test ends. Returns a function that lets time pass. */
export function moveClock (t: Teardown, clock: { now: () => number } = Date): (ms: number) => void {
  const now = clock.now.bind(clock)
  let passed = 0
  clock.now = () => now() + passed
  t.teardown(() => { clock.now = now })
  return (ms) => { passed += ms }
}

/** Replaces a global such as `navigator` until the test ends. Returns a function to change it. */
export function setGlobal (t: Teardown, name: string, value: unknown): (value: unknown) => void {
  const before = (globalThis as Record<string, unknown>)[name]
  const set = (value: unknown): void => {
    Object.defineProperty(globalThis, name, { value, configurable: true })
  }
  t.teardown(() => set(before))
  set(value)
  return set
}

/** Starts an HTTP server until the test ends. Resolves with its URL. */
export async function serve (t: Teardown, answer: RequestListener): Promise<string> {
  const server = createServer(answer).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => { server.close(); server.closeAllConnections() })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

/** `index` counts the upgrade requests from 0. */
interface Connection { socket: WebSocket, request: IncomingMessage, index: number }

/**
 * Starts a plain ws server until the test ends. It echoes each `ask` message as an `answer`.
 * `script` is called for each connection. `refuse` returns true when it has rejected an upgrade.
 */
export async function startScripted (
  t: Teardown,
  script: (connection: Connection) => void = () => {},
  refuse: (socket: Socket, index: number, request: IncomingMessage) => boolean = () => false,
  port = 0
) {
  ignoreMissingReceipts(t)
  const http = createServer()
  const wss = new WebSocketServer({ noServer: true })
  const raw = new Set<Socket>()
  /** The decoded messages of all connections, in order. */
  const received: Message[] = []
  let upgrades = 0
  http.on('upgrade', (request, socket: Socket, head) => {
    const index = upgrades++
    raw.add(socket)
    socket.on('close', () => raw.delete(socket)).on('error', () => {})
    if (refuse(socket, index, request)) return
    wss.handleUpgrade(request, socket, head, (socket) => {
      socket.on('error', () => {})
      socket.on('message', (data, isBinary) => {
        if (isBinary) return
        const message = JSON.parse(String(data)) as Message
        received.push(message)
        if (message.event === 'ask') socket.send(JSON.stringify({ ...message, event: 'answer' }))
      })
      script({ socket, request, index })
    })
  }).listen(port, '127.0.0.1')
  await once(http, 'listening')
  const at = (http.address() as AddressInfo).port
  const stop = async (): Promise<void> => {
    if (!http.listening) return
    const closed = once(http, 'close')
    http.close()
    for (const socket of raw) socket.destroy()
    await closed
  }
  t.teardown(stop)
  return {
    port: at,
    url: `ws://127.0.0.1:${at}/`,
    /** The number of upgrade requests, including rejected ones. */
    get upgrades () { return upgrades },
    received,
    sockets: wss.clients as ReadonlySet<WebSocket>,
    stop
  }
}
