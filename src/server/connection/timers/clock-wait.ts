import { inspect, types } from 'node:util'
import { FST_WEBSOCK_INVALID_TIME } from '../../errors.ts'
import { MAX_TIMER_MS, type EventLoop } from '../../scheduling/event-loop.ts'
import type { Timer } from '../../handler/context.ts'
import { startRealInterval, stopRealInterval } from './real-interval.ts'

/** March 1973. A smaller number is almost certainly a delay, or a time in seconds. */
const MIN_LIKELY_TIME_MS = 1e11

/** `Date.now()` is read again this often, because timers do not follow a jump of the clock. */
const REREAD_MS = 60_000

/**
 * What ends a wait.
 *
 * - `date`: only `Date.now()`, so it is never early. No timer is longer than `REREAD_MS`.
 * - `date or delay`: also the delay that it had at its start. It is then not late if the clock is
 *   set back, and a test reaches it with fake timers alone.
 */
export type DueBy = 'date' | 'date or delay'

export interface WaitTimers {
  readonly loop: EventLoop
  /** Starts a timer that ends with its connection. */
  once (ms: number, task: () => void): Timer
}

/** Runs a task at a time of `Date.now()`, for `ws.postAt` and `ws.closeAt`. */
export class ClockWait implements Timer {
  readonly time: number
  readonly task: () => void
  readonly #timers: WaitTimers
  readonly #dueBy: DueBy
  #timer: Timer | undefined
  /** Reads `Date.now()` while the timer is longer than `REREAD_MS`. */
  #interval: NodeJS.Timeout | undefined

  constructor (timers: WaitTimers, time: number, dueBy: DueBy, task: () => void) {
    this.time = time
    this.task = task
    this.#timers = timers
    this.#dueBy = dueBy
    this.#wait()
  }

  get isDue (): boolean { return Date.now() >= this.time }

  cancel (): void {
    this.#timer?.cancel()
    stopRealInterval(this.#interval)
    this.#timer = this.#interval = undefined
  }

  #wait (): void {
    const timers = this.#timers
    const ms = Math.max(0, this.time - Date.now())
    // `Date.now()` need not follow a manual clock, so there the delay alone decides.
    if (timers.loop.clock.isManual === true) {
      this.#timer = timers.once(ms, this.task)
      return
    }
    const timerMs = Math.min(ms, this.#dueBy === 'date' ? REREAD_MS : MAX_TIMER_MS)
    const isLastTimer = this.#dueBy === 'date or delay' && timerMs === ms
    this.#timer = timers.once(timerMs, () => {
      this.cancel()
      if (isLastTimer || this.isDue) this.task()
      else this.#wait()
    })
    if (timerMs > REREAD_MS) this.#interval = startRealInterval(() => this.#reread(), REREAD_MS)
  }

  /** At the end of the turn, so that after a stall an overdue timer can still cancel the wait. */
  #reread (): void {
    this.#timers.loop.atEndOfTurn({
      endTurn: () => { if (this.#timer !== undefined && this.isDue) this.task() }
    })
  }
}

/**
 * Converts a time to Unix time in milliseconds. Throws FST_WEBSOCK_INVALID_TIME, which advises a
 * caller who has passed a delay to use `forDelay`.
 */
export function readTime (time: Date | number, forDelay: string): number {
  const ms = typeof time === 'number' || types.isDate(time) ? Number(time) : NaN
  if (Number.isNaN(ms)) {
    // An object is only named: with swapped arguments, it is the info.
    throw new FST_WEBSOCK_INVALID_TIME(inspect(time, { depth: -1, maxStringLength: 100 }))
  }
  // A test's fake `Date` may start at 0.
  if (ms > 0 && ms < MIN_LIKELY_TIME_MS && Date.now() > MIN_LIKELY_TIME_MS) {
    throw new FST_WEBSOCK_INVALID_TIME(
      `${ms}: multiply seconds by 1000, or use ${forDelay} for a delay`
    )
  }
  return ms
}
