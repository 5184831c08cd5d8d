import type { Engine, EngineLog, WebsockOptions } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import type { App, LogLine, Teardown, TestServer } from '../server.ts'
import { turns, until } from '../until.ts'
import { readNumbers, join, startRooms } from './kept-rooms.ts'

export type Rooms = Awaited<ReturnType<typeof startRooms>>

/** Starts the rooms of `kept-rooms.ts` on this engine, and waits until it is connected. */
export async function startNode (
  t: Teardown, engine: Engine, options: WebsockOptions = {}, routes?: (app: App) => void
): Promise<Rooms> {
  const node = await startRooms(t, { engine, ...options }, routes)
  // Faster than `engineReady`, which also waits for the presence of other nodes.
  await until(() => node.app.websock.stats().engine?.connected === true, 'the connection')
  return node
}

/** Starts one node on an in-memory broker with history. Tests may replace methods of `log`. */
export async function startMemoryNode (t: Teardown, options: WebsockOptions = {}) {
  const network = new MemoryNetwork({ log: true })
  const engine = network.createEngine()
  const node = await startNode(t, engine, options)
  // Teardown runs in reverse order, so the app can flush its outbox when it closes.
  t.teardown(() => network.goUp())
  const log = engine.log as EngineLog & Required<Pick<EngineLog, 'appendOnce'>>
  return { ...node, network, log, stats: () => node.app.websock.stats().kept }
}

/** Returns the numbers that a new client of a room gets as its history. */
export async function readHistory (t: Teardown, node: Rooms, id = 'a'): Promise<number[]> {
  const client = await join(t, node, `/rooms/${id}?last=1000`)
  // The response to this message is queued after the replay.
  await turns()
  client.send({ n: 0 })
  const numbers: number[] = []
  for (;;) {
    const [n] = await readNumbers(client, 1)
    if (n === undefined) return numbers
    numbers.push(n)
  }
}

export function logsMatching ({ logs }: Pick<TestServer, 'logs'>, pattern: RegExp): LogLine[] {
  return logs.filter(({ msg }) => pattern.test(msg))
}

export const PENDING = Symbol('pending')

/** Returns the value of a promise, or PENDING if it does not settle without a timer. */
export function peek<T> (promise: Promise<T>): Promise<T | typeof PENDING> {
  return Promise.race([promise, turns().then((): typeof PENDING => PENDING)])
}

/** Skips time for `performance.now()` and `setTimeout`. Real time keeps passing as well. */
export class SkippingClock {
  #skippedMs = 0
  readonly #timers = new Map<NodeJS.Timeout, { dueAt: number, callback: () => void }>()

  constructor (t: Teardown) {
    const { setTimeout, clearTimeout } = globalThis
    const realNow = performance.now.bind(performance)
    performance.now = () => realNow() + this.#skippedMs
    globalThis.setTimeout = ((run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) => {
      const callback = (): void => {
        this.#timers.delete(timer)
        run(...args)
      }
      const timer = setTimeout(callback, ms)
      this.#timers.set(timer, { dueAt: performance.now() + ms, callback })
      return timer
    }) as typeof setTimeout
    globalThis.clearTimeout = (timer) => {
      this.#timers.delete(timer as NodeJS.Timeout)
      clearTimeout(timer)
    }
    t.teardown(() => {
      Object.assign(globalThis, { setTimeout, clearTimeout })
      Reflect.deleteProperty(performance, 'now')
    })
  }

  /** Moves forward, firing the timeouts that become due in their order. */
  async advance (ms: number): Promise<void> {
    const end = performance.now() + ms
    for (;;) {
      await turns()
      const [next] = [...this.#timers].sort(([, one], [, other]) => one.dueAt - other.dueAt)
      if (next === undefined || next[1].dueAt > end) break
      const [timer, { dueAt, callback }] = next
      this.#skipTo(dueAt)
      clearTimeout(timer)
      callback()
    }
    this.#skipTo(end)
  }

  #skipTo (time: number): void {
    this.#skippedMs += Math.max(time - performance.now(), 0)
  }
}
