import { inflateMessage, type Inflated } from '../protocol/deflate.ts'

/** How much of the discarded messages of one connection is decompressed. */
const DISCARDED_BYTES = 4 * 1024 * 1024
/** Each message counts as at least this much, because even a tiny one needs a zlib stream. */
const MIN_MESSAGE_BYTES = 1024

/** Limits the decompression of the messages that one connection receives after our close frame. */
export class DiscardInflater {
  #discardedBytesLeft = DISCARDED_BYTES

  /**
   * Decompresses a message that will be discarded, or returns undefined if that costs too much. Its
   * content only decides whether it counts as lost, which an `$ack` does not.
   */
  inflateIfCheap (payload: Buffer, maxBytes: number): Inflated | undefined {
    const limit = Math.min(maxBytes, this.#discardedBytesLeft)
    if (limit <= 0) return undefined
    const data = inflateMessage(payload, limit)
    this.#discardedBytesLeft -= costOf(data, limit)
    return data === 'too big' && limit < maxBytes ? undefined : data
  }
}

function costOf (data: Inflated, maxBytes: number): number {
  return Math.max(MIN_MESSAGE_BYTES, typeof data === 'string' ? maxBytes : data.length)
}
