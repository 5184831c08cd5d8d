import { callAndFinally } from '../foreign-value.ts'

/** The number of calls per second that are timed individually. */
const TIMED_PER_SECOND = 256
/** Above that, one call in this many is timed. Must be a power of two. */
const SAMPLE_INTERVAL = 64

/** The token of a call that is not timed. */
export const UNTIMED = 0

/**
 * Counts and times the calls of one callback or procedure on one route.
 *
 * Reading the clock twice can take longer than a small callback, so frequent calls are sampled.
 * `ms` is exact up to TIMED_PER_SECOND calls per second, and an unbiased estimate above that.
 */
export class CallbackMeter {
  calls = 0
  failures = 0
  /** The total time from each call until it returned or its promise settled. */
  ms = 0
  #budget = 0
  #budgetRefilledAt = -Infinity

  /**
   * Records the start of a call, and returns a token for `ended`: the start time, negated for a
   * sampled call, or UNTIMED. A number, so that the hot path allocates nothing.
   */
  started (): number {
    const isSample = (this.calls++ & (SAMPLE_INTERVAL - 1)) === 0
    if (this.#budget === 0 && !isSample) return UNTIMED
    const now = performance.now()
    // Refill only on a sampled call. The budget then also ends just before one, which keeps the
    // estimate unbiased.
    if (isSample && now - this.#budgetRefilledAt >= 1000) {
      this.#budgetRefilledAt = now
      this.#budget = TIMED_PER_SECOND
    }
    if (this.#budget === 0) return -now
    this.#budget--
    return now
  }

  /** Records the end of a call. Returns a token for which a second `ended` does nothing. */
  ended (startedAt: number): number {
    if (startedAt > 0) this.ms += performance.now() - startedAt
    else if (startedAt < 0) this.ms += (performance.now() + startedAt) * SAMPLE_INTERVAL
    return UNTIMED
  }

  /** Measures one call, and returns its result. */
  measure<Result> (call: () => Result): Result {
    const startedAt = this.started()
    return callAndFinally(call, () => { this.ended(startedAt) })
  }
}
