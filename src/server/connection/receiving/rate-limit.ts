import { MAX_TIMER_MS } from '../../scheduling/event-loop.ts'
import { RATE_LIMIT_OPTIONS, type RateLimit } from '../../options/options.ts'
import type { TimeSlice } from '../../transport/time-slice.ts'

/** The rate limit of one connection. */
export class RateLimiter {
  /** True from a `consumeRefundable` that has exceeded the limit until the next `consume`. */
  isVerdictDue = false
  readonly #buckets: TokenBuckets
  readonly #over: RateLimit['over']
  readonly #slice: TimeSlice
  readonly #onAllowed: () => void
  #timer: NodeJS.Timeout | undefined

  /** `onAllowed` is called after a `'wait'` verdict, once the buckets have refilled to zero. */
  constructor (limit: RateLimit, slice: TimeSlice, onAllowed: () => void) {
    this.#buckets = new TokenBuckets(limit, performance.now())
    this.#over = limit.over
    this.#slice = slice
    this.#onAllowed = onAllowed
  }

  /**
   * Counts received frames and bytes, and returns undefined if they are within the limit. `'close'`
   * means that the connection must close. `'wait'` means that reading must pause until `onAllowed`;
   * frames from the same socket read are still delivered.
   */
  consume (frames: number, bytes: number): 'close' | 'wait' | undefined {
    this.isVerdictDue = false
    const waitMs = this.#take(frames, bytes)
    if (waitMs === 0) return undefined
    if (this.#over !== 'wait') return 'close'
    if (this.#timer === undefined) this.#allowAfter(waitMs)
    return 'wait'
  }

  /** Counts input that may be refunded, and leaves the verdict to the next `consume`. */
  consumeRefundable (frames: number, bytes: number): void {
    this.isVerdictDue = this.#take(frames, bytes) > 0
  }

  /** Takes one received frame back out of the count. */
  refund (bytes: number): void {
    this.#take(-1, -bytes)
  }

  stop (): void {
    clearTimeout(this.#timer)
  }

  #take (frames: number, bytes: number): number {
    return this.#buckets.take(frames, bytes, performance.now(), this.#slice.lagMs)
  }

  #allowAfter (ms: number): void {
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      const waitMs = this.#buckets.take(0, 0, performance.now())
      if (waitMs > 0) this.#allowAfter(waitMs)
      else this.#onAllowed()
    }, Math.min(ms, MAX_TIMER_MS)).unref()
  }
}

/** Two token buckets, for messages and for bytes. They start full and refill continuously. */
export class TokenBuckets {
  readonly #messages: number
  readonly #bytes: number
  readonly #intervalMs: number
  #messagesLeft: number
  #bytesLeft: number
  #at: number

  constructor (
    {
      messages = Infinity,
      bytes = Infinity,
      intervalMs = RATE_LIMIT_OPTIONS.intervalMs[1]
    }: RateLimit,
    now: number
  ) {
    this.#messages = this.#messagesLeft = messages
    this.#bytes = this.#bytesLeft = bytes
    this.#intervalMs = intervalMs
    this.#at = now
  }

  /**
   * Takes tokens from both buckets, which may go negative. Returns the milliseconds until neither
   * is negative, so 0 if there were enough tokens. `now` comes from a monotonic clock.
   *
   * `lostMs` is how long the server has just been unable to read. What the peer sent in that time
   * arrives in one burst, so the buckets' capacity grows by the tokens of that period.
   */
  take (messages: number, bytes: number, now: number, lostMs = 0): number {
    const intervals = (now - this.#at) / this.#intervalMs
    const maxIntervals = 1 + lostMs / this.#intervalMs
    this.#at = now
    this.#messagesLeft =
      refill(this.#messagesLeft, this.#messages, intervals, maxIntervals) - messages
    this.#bytesLeft = refill(this.#bytesLeft, this.#bytes, intervals, maxIntervals) - bytes
    const debt = Math.max(
      debtOf(this.#messagesLeft, this.#messages),
      debtOf(this.#bytesLeft, this.#bytes)
    )
    return Math.ceil(debt * this.#intervalMs)
  }
}

/** Returns how many intervals a negative bucket needs to refill to zero. */
function debtOf (left: number, limit: number): number {
  return left < 0 ? -left / limit : 0
}

function refill (left: number, limit: number, intervals: number, maxIntervals: number): number {
  return limit === Infinity
    ? Infinity
    : Math.min(limit * maxIntervals, left + limit * intervals)
}
