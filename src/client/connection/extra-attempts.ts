import { asksToWait, isRateLimit } from '../close-causes.ts'
import { startTimer, type Timer } from '../environment.ts'
import type { ConnectionEnd, LinkOptions } from '../types.ts'

/** Spreads the attempts of clients whose calls have a common cause, such as a timer. */
export const MAX_DELAY_MS = 1000
const MIN_INTERVAL_MS = 5000

/**
 * Times the attempts to connect that calls add to those of the backoff. Without them, a call could
 * time out during one long backoff although the server is available again.
 */
export class ExtraAttempts {
  readonly #isEnabled: boolean
  readonly #onDue: () => void
  #timer: Timer | undefined
  /** When the latest extra attempt started, by `performance.now`. */
  #startedAt = -Infinity

  constructor ({ firstWaitMs, maxWaitMs }: LinkOptions, onDue: () => void) {
    // An application that has set the backoff has decided how often its clients may connect.
    this.#isEnabled = firstWaitMs === undefined && maxWaitMs === undefined
    this.#onDue = onDue
  }

  /** Schedules an attempt, unless one is scheduled or the server has asked the client to wait. */
  request (lastEnd: ConnectionEnd): void {
    if (!this.#isEnabled || this.#timer !== undefined) return
    if (asksToWait(lastEnd.code) || isRateLimit(lastEnd)) return
    const pauseMs = Math.max(0, this.#startedAt + MIN_INTERVAL_MS - performance.now())
    this.#timer = startTimer(() => {
      this.#startedAt = performance.now()
      this.#onDue()
    }, pauseMs + Math.random() * MAX_DELAY_MS)
  }

  /** Must be called when any attempt starts, and when the client stops connecting. */
  cancel (): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
