import { startTimer, type Timer } from '../environment.ts'
import type { OutgoingMessage } from './outgoing-message.ts'

const MAX_WAIT_MS = 1000

/**
 * Holds back requests without `retry` after a close with 1011, while a resend is in flight. If the
 * resend crashes the handler again, they would be lost with the connection.
 *
 * The resend may also just be slow, so they wait for a second at most. That second adds up across
 * connections, and does not include the time between them.
 */
export class ResendWait {
  readonly #onEnd: () => void
  /** What is left of the second, as of `#startedAt`. */
  #remainingMs = MAX_WAIT_MS
  /** By `performance.now`. Undefined while no request waits. */
  #startedAt: number | undefined
  #timer: Timer | undefined
  /** True when requests have stopped waiting for the resend that is in flight. */
  #isOver = false

  /** `onEnd` is called when the requests may be sent. */
  constructor (onEnd: () => void) {
    this.#onEnd = onEnd
  }

  /** Returns true if these requests, in the order of the queue, have to wait. */
  holds (requests: readonly OutgoingMessage[]): boolean {
    if (this.#isOver || requests[0]?.sendBy === undefined) return false
    const now = performance.now()
    this.#startedAt ??= now
    const endsAt = requests.reduce(
      (earliest, { sendBy = Infinity }) => Math.min(earliest, sendBy),
      this.#startedAt + this.#remainingMs
    )
    clearTimeout(this.#timer)
    this.#isOver = endsAt <= now
    if (!this.#isOver) this.#timer = startTimer(this.#onEnd, endsAt - now)
    return !this.#isOver
  }

  /** Must be called when the resend is no longer in flight. `isLost` is true for a disconnect. */
  resendEnded (isLost: boolean): void {
    clearTimeout(this.#timer)
    if (!isLost || this.#isOver) this.#remainingMs = MAX_WAIT_MS
    else if (this.#startedAt !== undefined) this.#remainingMs -= performance.now() - this.#startedAt
    this.#startedAt = undefined
    this.#isOver = false
  }
}
