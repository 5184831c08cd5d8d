import { StallAwareTimeout, type EventLoop } from '../event-loop.ts'

/** How long a backlog that advances may take, unless `terminateTimeoutMs` is longer. */
export const MAX_BACKLOG_MS = 60_000

export interface ClosingListener {
  /** Called at least once in each half of `terminateTimeoutMs`, until the time is up. */
  onWait (): void
  /** Called once if the backlog stops advancing. It then has at most half of the timeout left. */
  onStall (): void
  /** `wasAdvancing` is true if the backlog has advanced in the last half of the timeout. */
  onTimeout (wasAdvancing: boolean): void
}

/**
 * The time limits of the phase `closing`. The backlog of a client that has left may go on as long
 * as it advances, up to `MAX_BACKLOG_MS`. All other work gets `terminateTimeoutMs`.
 */
export class ClosingTimeout {
  readonly #loop: EventLoop
  readonly #timeoutMs: number
  readonly #listener: ClosingListener
  #timer: StallAwareTimeout
  #endsAt: number
  #advancedAt: number
  /** The time without progress that is a stall. Infinity once there is nothing left to abort. */
  #stallMs: number

  constructor (loop: EventLoop, timeoutMs: number, listener: ClosingListener) {
    this.#loop = loop
    this.#timeoutMs = this.#stallMs = timeoutMs
    this.#listener = listener
    this.#advancedAt = loop.now()
    this.#endsAt = this.#advancedAt + Math.max(MAX_BACKLOG_MS, timeoutMs)
    this.#timer = this.#startTimer()
  }

  advance (): void { this.#advancedAt = this.#loop.now() }

  /** Leaves one timeout from now. A stall is noticed after half of it, while time is left. */
  limit (): void {
    this.#endWithin(this.#timeoutMs)
    this.#stallMs = Math.min(this.#stallMs, this.#halfMs)
  }

  /** Leaves one timeout from now, for work that has been aborted. */
  workAborted (): void {
    this.#endWithin(this.#timeoutMs)
    this.#stallMs = Infinity
  }

  stop (): void { this.#timer.stop() }

  get #halfMs (): number { return this.#timeoutMs / 2 }

  #endWithin (ms: number): void { this.#endsAt = Math.min(this.#endsAt, this.#loop.now() + ms) }

  /** Never waits longer than half of the timeout, so that a new limit needs no new timer. */
  #startTimer (): StallAwareTimeout {
    const dueAt = Math.min(this.#endsAt, this.#advancedAt + this.#stallMs)
    const ms = Math.max(0, Math.min(this.#halfMs, dueAt - this.#loop.now()))
    return new StallAwareTimeout(this.#loop, ms, () => this.#check())
  }

  #check (): void {
    const now = this.#loop.now()
    const idleMs = now - this.#advancedAt
    if (now >= this.#endsAt) return this.#listener.onTimeout(idleMs < this.#halfMs)
    const hasStalled = idleMs >= this.#stallMs
    if (hasStalled) {
      this.#endWithin(this.#halfMs)
      this.#stallMs = Infinity
    }
    // First, because the listener may stop it.
    this.#timer = this.#startTimer()
    this.#listener.onWait()
    if (hasStalled) this.#listener.onStall()
  }
}
