import { StallAwareTimeout, type EventLoop } from '../../scheduling/event-loop.ts'

/** How long the client's messages may take, unless a drain has a time limit of its own. */
export const MAX_MESSAGES_MS = 60_000
/** A `terminateTimeoutMs` below the default, as in a test, ends a stall after this many of them. */
const MAX_STALLS = 12

/** The work of a connection that is ending. */
export interface Work {
  /** Whether giving up now would lose a message, or cut a write that must be awaited. */
  wouldLose (): boolean
  /** Called first at each check, for work that does not report its own progress. */
  onCheck? (): void
  /** Called at each check that finds no progress for `terminateTimeoutMs`. */
  onStall (): void
  /** Called last at each check: at least once in each half of `terminateTimeoutMs`. */
  onWait (): void
  /** `wasAdvancing` is true if there was progress in the last half of `terminateTimeoutMs`. */
  onTimeout (wasAdvancing: boolean): void
}

/**
 * The time limit of a connection that is ending. Work gets `terminateTimeoutMs`. That time starts
 * again as long as giving up would lose something, up to a final deadline.
 */
export class WorkTimeout {
  readonly #loop: EventLoop
  readonly #timeoutMs: number
  readonly #work: Work
  #timer: StallAwareTimeout
  #deadline: number
  #expiresAt: number
  #advancedAt: number
  /** The time without progress that counts as a stall. */
  #stallMs: number

  /** `drainLeftMs` is the time until a drain destroys the socket. */
  constructor (loop: EventLoop, timeoutMs: number, work: Work, drainLeftMs = MAX_MESSAGES_MS) {
    const now = loop.now()
    this.#loop = loop
    this.#timeoutMs = this.#stallMs = timeoutMs
    this.#work = work
    this.#advancedAt = now
    this.#expiresAt = now + timeoutMs
    this.#deadline = now + Math.max(drainLeftMs, timeoutMs)
    this.#timer = this.#startTimer(drainLeftMs / 2)
  }

  /** The time until work that would lose nothing is given up. */
  get leftMs (): number { return Math.min(this.#expiresAt, this.#endsAt) - this.#loop.now() }

  /** Records progress: a callback has ended, or a task has ended while no callback runs. */
  advance (): void { this.#advancedAt = this.#loop.now() }

  /** Starts `terminateTimeoutMs` again. */
  restart (): void { this.#expiresAt = this.#loop.now() + this.#timeoutMs }

  /** Leaves `terminateTimeoutMs` at most. A stall is then noticed while half of that is left. */
  limit (): void {
    this.#deadline = Math.min(this.#deadline, this.#loop.now() + this.#timeoutMs)
    this.#stallMs = this.#halfMs
  }

  stop (): void { this.#timer.stop() }

  get #halfMs (): number { return this.#timeoutMs / 2 }
  get #untilStallMs (): number { return this.#advancedAt + this.#stallMs - this.#loop.now() }

  /** When the work is given up, whatever that loses. */
  get #endsAt (): number {
    const maxStallMs = MAX_STALLS * this.#timeoutMs
    if (maxStallMs >= MAX_MESSAGES_MS) return this.#deadline
    return Math.min(this.#deadline, this.#advancedAt + maxStallMs)
  }

  /** Never waits longer than half of the timeout, so that a new limit needs no new timer. */
  #startTimer (maxMs = Infinity): StallAwareTimeout {
    const untilStallMs = this.#untilStallMs > 0 ? this.#untilStallMs : Infinity
    const ms = Math.min(this.#halfMs, this.leftMs, untilStallMs, maxMs)
    return new StallAwareTimeout(this.#loop, Math.max(0, ms), () => this.#check())
  }

  #check (): void {
    const work = this.#work
    work.onCheck?.()
    const hasStalled = this.#untilStallMs <= 0
    if ((hasStalled || this.leftMs <= 0) && work.wouldLose()) this.restart()
    if (this.leftMs <= 0) return work.onTimeout(this.#loop.now() - this.#advancedAt < this.#halfMs)
    // First, because the work may stop it.
    this.#timer = this.#startTimer()
    if (hasStalled) work.onStall()
    work.onWait()
  }
}
