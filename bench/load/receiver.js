'use strict'

/** One response in this many is compared byte by byte, and the others only by length. */
const CHECKED_SHARE = 8

/**
 * Expects the same response repeatedly, and calls `onComplete` each time it has arrived.
 *
 * Calls `onError` for unexpected bytes, when the connection closes and, unless `endless` is set,
 * when a read continues past the end of a response.
 */
class Receiver {
  #client
  #response
  #endless
  #onComplete
  #onError
  #received = 0
  #responses = 0

  constructor (client, { response, endless = false, onComplete, onError }) {
    this.#client = client
    this.#response = response
    this.#endless = endless
    this.#onComplete = onComplete
    this.#onError = onError
  }

  start () {
    this.#client.onBytes = (buffer, length) => this.#receive(buffer, length)
    this.#client.onEnd = (reason) => this.#onError(new Error(reason))
  }

  #receive (buffer, length) {
    const response = this.#response
    for (let from = 0; from < length;) {
      const end = Math.min(response.length, this.#received + length - from)
      const to = from + end - this.#received
      if (
        this.#responses % CHECKED_SHARE === 0 &&
        buffer.compare(response, this.#received, end, from, to) !== 0
      ) {
        return this.#onError(new Error('received an unexpected response'))
      }
      from = to
      this.#received = end
      if (end < response.length) return
      if (from < length && !this.#endless) {
        return this.#onError(new Error('received more responses than expected'))
      }
      this.#received = 0
      this.#responses++
      this.#onComplete()
    }
  }
}

module.exports = { Receiver }
