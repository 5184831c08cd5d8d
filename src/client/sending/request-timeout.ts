import { READ_GRACE_MS, startTimer, type Timer } from '../environment.ts'

/**
 * Pausing extends the time in which a request may be resent to this much at most. Servers remember
 * an idempotency key for a limited time, and would run a request that comes later a second time.
 */
const RESEND_WINDOW_MS = 100_000

/**
 * The timeout of a request. It can be paused while the request waits through no fault of its own.
 *
 * Deadlines use `Date.now`, which unlike timers keeps running while the computer sleeps.
 */
export class RequestTimeout {
  readonly #onTimeout: () => void
  readonly #resendDeadline: number
  #deadline: number
  /** The time that was left when the timeout was paused. Undefined while it runs. */
  #remainingMs: number | undefined
  #timer: Timer | undefined

  /** Starts the timeout. */
  constructor (timeoutMs: number, onTimeout: () => void) {
    const now = Date.now()
    this.#onTimeout = onTimeout
    this.#deadline = now + timeoutMs
    this.#resendDeadline = now + Math.max(timeoutMs, RESEND_WINDOW_MS)
    this.#expireAfter(timeoutMs)
  }

  /** True when the request must not be sent any more, even if the timer has not fired yet. */
  get isTooLateToSend (): boolean {
    return Date.now() > Math.min(this.#deadline, this.#resendDeadline)
  }

  /** Stops the clock. The request still times out when it can no longer be resent. */
  pause (): void {
    if (this.#remainingMs !== undefined || this.isTooLateToSend) return
    const now = Date.now()
    this.#remainingMs = this.#deadline - now
    this.#deadline = this.#resendDeadline
    this.#expireAfter(this.#resendDeadline - now)
  }

  resume (): void {
    if (this.#remainingMs === undefined || this.isTooLateToSend) return
    this.#deadline = Date.now() + this.#remainingMs
    this.#expireAfter(this.#remainingMs)
    this.#remainingMs = undefined
  }

  stop (): void {
    clearTimeout(this.#timer)
  }

  #expireAfter (ms: number): void {
    this.stop()
    this.#timer = startTimer(() => {
      this.#timer = startTimer(this.#onTimeout, READ_GRACE_MS)
    }, ms)
  }
}
