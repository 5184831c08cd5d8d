/** The size limit of an open result, as a multiple of `maxBufferedBytes`. */
const LIMIT_FACTOR = 64

/** Each buffered message needs a few objects, so the limit must bound tiny messages too. */
const MIN_BYTES_PER_MESSAGE = 64

/**
 * A result that is sent message by message, in one synchronous run. It ends at the next microtask,
 * or at its size limit, which stops a loop that sends until it is rejected.
 */
export class OpenResult {
  #bytesLeft: number

  constructor (maxBufferedBytes: number) {
    this.#bytesLeft = maxBufferedBytes * LIMIT_FACTOR
    queueMicrotask(() => { this.#bytesLeft = 0 })
  }

  /** Counts a message as part of the result. Returns false if the result has ended. */
  add (bytes: number): boolean {
    if (this.#bytesLeft <= 0) return false
    this.#bytesLeft -= Math.max(bytes, MIN_BYTES_PER_MESSAGE)
    return true
  }
}
