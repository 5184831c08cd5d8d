// A client on a fake clock and a fake WebSocket, for behaviour that depends on exact times.
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  connect, type Client, type ClientOptions, type WebSocketConstructor
} from '../../../src/client/index.ts'
import type { Teardown } from '../server.ts'

export type Fields = Record<string, any>
interface Untyped { send: any, receive: Fields & { event: string } }
export type Options = ClientOptions<Untyped, 'event', 'ref'>

const TEXT_PING = '\x80'

/** Replaces `setTimeout`, `Date.now` and `performance.now` until the test ends. */
export class FakeClock {
  #elapsedMs = 0
  #sleptMs = 0
  readonly #timers = new Set<{ dueAt: number, callback: () => void }>()

  constructor (t: Teardown) {
    const startedAt = Date.now()
    const realClearTimeout = clearTimeout
    replace(t, Date, 'now', () => startedAt + this.#elapsedMs + this.#sleptMs)
    replace(t, performance, 'now', () => this.#elapsedMs)
    replace(t, globalThis, 'setTimeout', (callback: () => void, ms: number) => {
      const timer = { dueAt: this.#elapsedMs + Math.ceil(ms), callback }
      this.#timers.add(timer)
      return timer
    })
    replace(t, globalThis, 'clearTimeout', (timer: never) => {
      if (!this.#timers.delete(timer)) realClearTimeout(timer)
    })
  }

  get pendingTimers (): number {
    return this.#timers.size
  }

  /** Lets time pass, and runs the timers that become due, each followed by its promises. */
  async advance (ms: number): Promise<void> {
    const end = this.#elapsedMs + ms
    for (;;) {
      await nextTurn()
      const [timer] = [...this.#timers].sort((a, b) => a.dueAt - b.dueAt)
      if (!timer || timer.dueAt > end) break
      this.#timers.delete(timer)
      this.#elapsedMs = Math.max(this.#elapsedMs, timer.dueAt)
      timer.callback()
    }
    this.#elapsedMs = end
  }

  /** Lets time pass without running timers, as in a throttled page. */
  skip (ms: number): void {
    this.#elapsedMs += ms
  }

  /** Advances only `Date.now`, as on a computer that sleeps. */
  sleep (ms: number): void {
    this.#sleptMs += ms
  }
}

/** Replaces a property until the test ends. */
export function replace (t: Teardown, object: object, name: string, value: unknown): void {
  const original = Object.getOwnPropertyDescriptor(object, name)
  Object.defineProperty(object, name, { value, configurable: true, writable: true })
  t.teardown(() => {
    if (original) Object.defineProperty(object, name, original)
    else Reflect.deleteProperty(object, name)
  })
}

/** Hides the warning that a server without receipts causes, until the test ends. */
export function ignoreMissingReceipts (t: Teardown): void {
  const { warn } = console
  replace(t, console, 'warn', (text: unknown, ...details: unknown[]) => {
    if (!String(text).includes('the server sends no receipts')) warn(text, ...details)
  })
}

/** The client's socket. The test plays the server with `accept`, `push` and `drop`. */
export class FakeSocket {
  readyState = 0
  bufferedAmount = 0
  readonly protocol = ''
  /** The JSON messages that the client has written. */
  readonly sent: Fields[] = []
  pings = 0
  onopen?: () => void
  onmessage?: (event: { data: string }) => void
  onclose?: (event: { code: number, reason: string }) => void
  /** Called asynchronously with each message that the client writes while the socket is open. */
  handle: ((message: Fields, socket: FakeSocket) => void) | undefined

  send (data: string): void {
    if (data === TEXT_PING) {
      this.pings++
      return
    }
    const message = JSON.parse(data) as Fields
    this.sent.push(message)
    queueMicrotask(() => {
      if (this.readyState === 1) this.handle?.(message, this)
    })
  }

  close (): void {
    this.readyState = 3
  }

  accept (): void {
    this.readyState = 1
    this.onopen?.()
  }

  push (message: unknown): void {
    this.onmessage?.({ data: JSON.stringify(message) })
  }

  pong (): void {
    this.onmessage?.({ data: TEXT_PING })
  }

  drop (code = 1006, reason = ''): void {
    this.readyState = 3
    this.onclose?.({ code, reason })
  }
}

/** With the fixed `Math.random`, the client reconnects this long after a disconnect. */
export const RECONNECT_MS = 100

/** A client whose attempts to connect succeed while `isReachable` is true. */
export class Simulation {
  readonly clock: FakeClock
  readonly client: Client<Untyped>
  /** One socket for each attempt, and the `position` that the `url` function got for it. */
  readonly sockets: FakeSocket[] = []
  readonly positions: unknown[] = []
  isReachable = true
  /** The server's message handler, for the sockets that are created from now on. */
  handle: FakeSocket['handle']

  constructor (t: Teardown, options: Options = {}) {
    const addSocket = (socket: FakeSocket): void => {
      socket.handle = this.handle
      this.sockets.push(socket)
      queueMicrotask(() => this.isReachable ? socket.accept() : socket.drop())
    }
    class Socket extends FakeSocket {
      constructor () {
        super()
        addSocket(this)
      }
    }
    this.clock = new FakeClock(t)
    ignoreMissingReceipts(t)
    replace(t, Math, 'random', () => 0.5)
    this.client = connect<Untyped>(({ position }) => {
      this.positions.push(position)
      return 'ws://simulated'
    }, {
      WebSocket: Socket as unknown as WebSocketConstructor,
      firstWaitMs: 2 * RECONNECT_MS,
      maxWaitMs: 2 * RECONNECT_MS,
      ...options
    })
    t.teardown(() => this.client.close())
  }

  /** The newest socket. */
  get socket (): FakeSocket {
    return this.sockets.at(-1) as FakeSocket
  }

  get status (): string {
    return this.client.getSnapshot().status
  }

  /** The `text` of the messages and calls that each connection has carried. */
  get textsByConnection (): unknown[][] {
    return this.sockets.map(({ sent }) => sent.map(textOf))
  }

  /** Runs what is due without letting time pass. It also completes the first attempt. */
  settle (): Promise<void> {
    return this.clock.advance(0)
  }

  /** Drops the connection, and waits for the next one. */
  async reconnect (code?: number, reason?: string): Promise<void> {
    this.socket.drop(code, reason)
    await this.clock.advance(RECONNECT_MS)
  }
}

/** Returns a simulation whose client is connected. */
export async function simulate (
  t: Teardown, options?: Options, handle?: FakeSocket['handle']
): Promise<Simulation> {
  const simulation = new Simulation(t, options)
  simulation.handle = handle
  await simulation.settle()
  return simulation
}

export interface Outcome {
  status: 'pending' | 'resolved' | 'rejected'
  value?: unknown
  error?: any
}

/** Returns an object that shows the current state of a promise. */
export function track (promise: Promise<unknown>): Outcome {
  const outcome: Outcome = { status: 'pending' }
  promise.then(
    (value) => Object.assign(outcome, { status: 'resolved', value }),
    (error: unknown) => Object.assign(outcome, { status: 'rejected', error })
  )
  return outcome
}

/** The `text` of a message, or of the input of a call. */
export function textOf (message: Fields): unknown {
  return (message['input'] ?? message).text
}

/** A handler that replies to each call with null, and repeats the ref of each other request. */
export function acknowledge ({ $call, ref }: Fields, socket: FakeSocket): void {
  if ($call !== undefined) socket.push({ $reply: ref, result: null })
  else if (ref !== undefined) socket.push({ ref })
}
