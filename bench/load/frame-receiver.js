'use strict'

const TEXT = 0x81
const COMPRESSED = 0x40

/**
 * Counts text frames whose content varies, such as messages with a position. Calls `onComplete` for
 * each, and `onError` for any other frame or when the connection closes.
 */
class FrameReceiver {
  #client
  #onComplete
  #onError
  #head = []
  /** The payload bytes of the current frame that have not arrived yet. */
  #left = 0

  constructor (client, { onComplete, onError }) {
    this.#client = client
    this.#onComplete = onComplete
    this.#onError = onError
  }

  start () {
    this.#client.onBytes = (buffer, length) => this.#receive(buffer, length)
    this.#client.onEnd = (reason) => this.#onError(new Error(reason))
  }

  #receive (buffer, length) {
    for (let at = 0; at < length;) {
      if (this.#left === 0) {
        this.#head.push(buffer[at++])
        const [first, short, high, low] = this.#head
        if ((first & ~COMPRESSED) !== TEXT || short === 127) {
          return this.#onError(new Error('expected an unfragmented text frame below 64 KiB'))
        }
        if (short === undefined || (short === 126 && low === undefined)) continue
        this.#left = short === 126 ? high * 256 + low : short
        this.#head = []
      }
      const taken = Math.min(this.#left, length - at)
      at += taken
      this.#left -= taken
      if (this.#left === 0) this.#onComplete()
    }
  }
}

module.exports = { FrameReceiver }
