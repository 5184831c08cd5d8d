/** A client is disconnected at this many rejected requests. */
const MAX_OVERFLOWS = 10

/**
 * The protocol's rate limiter. The bucket leaks once per whole second since the previous request,
 * so it does not leak between requests that are less than a second apart.
 */
export class LeakyBucket {
  readonly #size: number
  readonly #leakPerSecond: number
  #level = 0
  #overflows = 0
  #previousMs = 0

  constructor (size: number, leakPerSecond: number) {
    this.#size = size
    this.#leakPerSecond = leakPerSecond
  }

  /** Counts a request. `full` rejects it, and `abuse` also closes the connection. */
  take (nowMs: number): 'fits' | 'full' | 'abuse' {
    const leaked = this.#leakPerSecond * Math.floor((nowMs - this.#previousMs) / 1000)
    this.#level = Math.max(0, this.#level - leaked)
    this.#previousMs = nowMs
    if (this.#level < this.#size) {
      this.#level++
      return 'fits'
    }
    return ++this.#overflows < MAX_OVERFLOWS ? 'full' : 'abuse'
  }
}
