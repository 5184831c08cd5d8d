import timerPromises from 'node:timers/promises'
import root, { type Test } from 'tap'
import { assignBuiltin } from './builtins.ts'
import { turns } from './until.ts'

/** Timers up to this length stay real, because they only yield. `until` polls with them. */
const YIELD_MS = 2
/** `runUntil` fails after this much simulated time. */
const MAX_RUN_MS = 60_000

const { setTimeout, setInterval, clearTimeout, clearInterval } = globalThis
const { setTimeout: delay } = timerPromises

class Timer {
  readonly task: () => void
  dueAt: number
  readonly intervalMs: number | undefined

  constructor (task: () => void, dueAt: number, intervalMs?: number) {
    this.task = task
    this.dueAt = dueAt
    this.intervalMs = intervalMs
  }

  ref (): this { return this }
  unref (): this { return this }
}

/**
 * Runs a test during which time passes only when the test says so, for `performance.now()` and all
 * timers. Afterwards it passes as fast as possible, so that the apps close without real waits.
 */
export function test (title: string, run: (t: Test, clock: FrozenClock) => Promise<void>): void {
  void root.test(title, async (t) => {
    const clock = new FrozenClock()
    const restore = clock.install()
    let isClosed = false
    let closing: Promise<unknown> | undefined
    // Teardown runs in reverse order, so this follows that of the apps.
    t.teardown(async () => {
      isClosed = true
      await closing
      restore()
    })
    try {
      await run(t, clock)
    } finally {
      closing = clock.runUntil(() => isClosed, Infinity)
    }
  })
}

/**
 * Like `test`, but the shortest timers are frozen too, and a signal aborts a delay. The server's
 * timeouts then expire at an exact time. Such a test cannot use `until`.
 */
export function exactTest (title: string, run: Parameters<typeof test>[1]): void {
  test(title, (t, clock) => {
    clock.isExact = true
    return run(t, clock)
  })
}

export class FrozenClock {
  /** Set by `exactTest`. */
  isExact = false
  /** An integer, so that differences are exact. */
  #now = Math.ceil(performance.now())
  /** In the order of their creation, which is the order in which simultaneous timers fire. */
  readonly #timers = new Set<Timer>()

  /** Moves forward, and fires the timers that become due. */
  async advance (ms: number): Promise<void> {
    const end = this.#now + ms
    await turns()
    while (this.#fireNext(end)) await turns()
    this.#now = end
  }

  /** Jumps forward like a blocked process, after which each overdue timer fires once. */
  async stall (ms: number): Promise<void> {
    await turns()
    this.#now += ms
    for (const timer of this.#timers) timer.dueAt = Math.max(timer.dueAt, this.#now)
    await this.advance(0)
  }

  /**
   * Fires timers until the condition is true, and returns how many milliseconds have passed. For a
   * condition that depends on a socket, use `until`, during which no time passes.
   */
  async runUntil (condition: () => boolean, maxMs = MAX_RUN_MS): Promise<number> {
    const start = this.#now
    for (await turns(); !condition(); await turns()) {
      const hasFired = this.#fireNext(start + maxMs)
      if (!hasFired && maxMs < Infinity) throw new Error(`not within ${maxMs} ms: ${condition}`)
    }
    return this.#now - start
  }

  /** Like `runUntil`, until the promise has settled. It may also reject. */
  runUntilSettled (promise: Promise<unknown>): Promise<number> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => { isSettled = true })
    return this.runUntil(() => isSettled)
  }

  /** Replaces the functions of the process. Returns a function that restores them. */
  install (): () => void {
    const clear = (timer: Timer | NodeJS.Timeout | undefined): void => {
      if (timer instanceof Timer) this.#timers.delete(timer)
      else clearTimeout(timer)
    }
    performance.now = () => this.#now
    Object.assign(globalThis, {
      setTimeout: (task: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
        ms <= YIELD_MS && !this.isExact
          ? setTimeout(task, ms, ...args)
          : this.#add(() => task(...args), ms),
      setInterval: (task: () => void, ms: number) => this.#add(task, ms, ms),
      clearTimeout: clear,
      clearInterval: clear
    })
    assignBuiltin(timerPromises, {
      setTimeout: (ms: number, _value?: undefined, { signal }: { signal?: AbortSignal } = {}) =>
        new Promise<void>((resolve, reject) => {
          if (this.isExact && signal !== undefined) {
            signal.throwIfAborted()
            signal.addEventListener('abort', () => reject(signal.reason))
          }
          globalThis.setTimeout(resolve, ms)
        })
    })
    return () => {
      Reflect.deleteProperty(performance, 'now')
      Object.assign(globalThis, { setTimeout, setInterval, clearTimeout, clearInterval })
      assignBuiltin(timerPromises, { setTimeout: delay })
    }
  }

  #add (task: () => void, ms: number, intervalMs?: number): Timer {
    const timer = new Timer(task, this.#now + ms, intervalMs)
    this.#timers.add(timer)
    return timer
  }

  /** Returns false if no timer is due by `end`. */
  #fireNext (end: number): boolean {
    const [timer] = [...this.#timers].sort((one, other) => one.dueAt - other.dueAt)
    if (timer === undefined || timer.dueAt > end) return false
    this.#now = timer.dueAt
    if (timer.intervalMs === undefined) this.#timers.delete(timer)
    else timer.dueAt += timer.intervalMs
    timer.task()
    return true
  }
}
