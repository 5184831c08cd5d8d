import { FST_WEBSOCK_INVALID_DELAY } from '../../errors.ts'
import {
  clearUnrefTimer, MAX_TIMER_MS, type Clock, type EventLoop, type TimerHandle
} from '../../scheduling/event-loop.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'
import { checkDetail, type CloseFrame } from '../../handler/result.ts'
import type { Timer } from '../../handler/context.ts'
import { ClockWait, readTime, type WaitTimers } from './clock-wait.ts'
import type { ConnectionCore } from '../core.ts'
import { Deadlines } from './deadlines.ts'
import type { Closer } from '../ending/closer.ts'

export interface TimersOwner extends ConnectionCore {
  readonly closer: Closer
  offerItem (item: ConnectionItem): boolean
  cancelItem (item: ConnectionItem): void
  warn (mistake: 'terminate'): void
}

/**
 * Implements `ws.postAfter`, `postAt`, `postInterval`, `closeAt` and the expiry of a login. All
 * timers are unref'd.
 */
export class Timers implements WaitTimers {
  readonly #connection: TimersOwner
  readonly #clock: Clock
  readonly #running = new Set<TimerHandle>()
  /** It outlasts its timer, because its time also ends the output to a client that has left. */
  #closing: ClockWait | undefined
  /** Like `#closing`, for the login. Neither deadline replaces the other. */
  #expiry: ClockWait | undefined
  #deadlines: Deadlines | undefined

  constructor (connection: TimersOwner) {
    this.#connection = connection
    this.#clock = connection.io.loop.clock
  }

  get loop (): EventLoop { return this.#connection.io.loop }

  /** Posts `info` once, after `ms` (at most 2,147,483,647). Throws FST_WEBSOCK_INVALID_DELAY. */
  postAfter (info: unknown, ms: number): Timer {
    const delayMs = ms < 0 ? 0 : ms
    checkDelay(delayMs, 0, '. For a deadline, use ws.postAt')
    this.#warnInTerminate()
    return this.#post(info, (offer) => this.once(delayMs, offer))
  }

  /** Posts `info` once `Date.now()` has reached `at`. Throws FST_WEBSOCK_INVALID_TIME. */
  postAt (info: unknown, at: Date | number): Timer {
    const time = readTime(at, 'ws.postAfter')
    this.#warnInTerminate()
    if (!this.#mayWait) return { cancel () {} }
    const deadlines = (this.#deadlines ??= new Deadlines(this))
    return this.#post(info, (offer) => deadlines.add(time, offer))
  }

  /**
   * Posts `info` every `ms` (1 to 2,147,483,647), skipping a tick while the previous one is still
   * queued. Throws FST_WEBSOCK_INVALID_DELAY.
   */
  postInterval (info: unknown, ms: number): Timer {
    checkDelay(ms, 1)
    this.#warnInTerminate()
    return this.#post(info, (offer) => this.#start(() => this.#clock.setInterval(offer, ms)))
  }

  /** Starts a timer whose info is queued at most once at a time, and is withdrawn by `cancel`. */
  #post (info: unknown, start: (offer: () => void) => Timer): Timer {
    const item: ConnectionItem = { callback: 'handleInfo', input: info, isWaiting: false }
    const timer = start(() => {
      if (item.isWaiting === false) item.isWaiting = this.#connection.offerItem(item)
    })
    return {
      cancel: () => {
        timer.cancel()
        if (item.isWaiting === true) this.#connection.cancelItem(item)
      }
    }
  }

  /**
   * Schedules the close, replacing any earlier schedule. Null or undefined only cancels it, and a
   * past time closes immediately. Throws FST_WEBSOCK_INVALID_TIME or FST_WEBSOCK_UNSENDABLE.
   */
  closeAt (at: Date | number | null | undefined, code: number, reason: string): void {
    const frame = checkDetail([code, reason])
    const time = at === undefined || at === null ? undefined : readTime(at, 'Date.now() + ms')
    this.#closing?.cancel()
    this.#closing = undefined
    if (time === undefined) return
    if (time <= Date.now()) return this.#connection.closer.app.close(code, reason)
    this.#closing = this.#endAt(time, () => this.#connection.closer.expire(frame))
  }

  /** Schedules the end of the login, replacing any earlier schedule. `Infinity` only cancels it. */
  expireAt (time: number, frame: CloseFrame): void {
    const expire = (): void => this.#connection.closer.expireLogin(frame)
    this.#expiry?.cancel()
    this.#expiry = time === Infinity ? undefined : this.#endAt(time, expire)
  }

  #endAt (time: number, close: () => void): ClockWait {
    // Each new wait restarts the interval that reads the clock, so a lease that is renewed more
    // often survives a step of the clock. A check in the heartbeat would close it.
    const wait = new ClockWait(this, time, 'date or delay', close)
    if (!this.#mayWait) wait.cancel()
    return wait
  }

  get isDue (): boolean { return this.#expiry?.isDue === true || this.#closing?.isDue === true }

  /** Closes the connection if a deadline has passed, without waiting for a timer or a turn. */
  closeIfDue (): boolean {
    const expiry = this.#expiry
    const expiresFirst = expiry !== undefined && expiry.time < (this.#closing?.time ?? Infinity)
    const first = expiresFirst ? expiry : this.#closing
    if (first?.isDue !== true) return false
    first.task()
    this.#connection.closer.closeIfOverdue()
    return true
  }

  cancelAll (): void {
    this.#closing?.cancel()
    this.#expiry?.cancel()
    for (const timeout of this.#running) clearUnrefTimer(this.#clock, timeout)
    this.#running.clear()
    this.#deadlines = undefined
  }

  get #mayWait (): boolean { return this.#connection.mayAcquire('wait') }

  /** Other callbacks may race with a close, so a timer that they start too late is no mistake. */
  #warnInTerminate (): void {
    if (this.#connection.phase === 'terminating') this.#connection.warn('terminate')
  }

  once (ms: number, task: () => void): Timer {
    return this.#start(() => {
      const timeout = this.#clock.setTimeout(() => {
        this.#running.delete(timeout)
        task()
      }, ms)
      return timeout
    })
  }

  #start (open: () => TimerHandle): Timer {
    if (!this.#mayWait) return { cancel () {} }
    const timeout = open()
    timeout.unref()
    this.#running.add(timeout)
    return {
      cancel: () => {
        clearUnrefTimer(this.#clock, timeout)
        this.#running.delete(timeout)
      }
    }
  }
}

/** @param remedy Ends the message for a number that is too large. It would not cure `NaN`. */
function checkDelay (ms: number, from: number, remedy = ''): void {
  if (ms >= from && ms <= MAX_TIMER_MS) return
  throw new FST_WEBSOCK_INVALID_DELAY(from, String(ms) + (ms > MAX_TIMER_MS ? remedy : ''))
}
