import type { EventLoop, TurnTask } from '../event-loop.ts'
import { inflateMessage, type Inflated } from '../protocol/deflate.ts'

/**
 * What one connection may decompress before its next read waits for another turn. With much less,
 * `ref.replace()` and a shutdown would miss an ordinary burst that has already arrived.
 */
const TURN_BYTES = 64 * 1024 * 1024
/** How much of the discarded messages of one connection is decompressed. */
const DISCARDED_BYTES = 4 * 1024 * 1024
/** Each message counts as at least this much, because even a tiny one needs a zlib stream. */
const MIN_MESSAGE_BYTES = 1024

/**
 * Decompresses the messages that one connection receives, and limits that work. Node reads a socket
 * up to 32 times in one turn of the event loop, and each read can hold 64 MiB of messages.
 */
export class Inflater implements TurnTask {
  readonly #loop: EventLoop
  readonly #onNewTurn: () => void
  #turnBytes = 0
  #discardedBytesLeft = DISCARDED_BYTES

  /** `onNewTurn` is called when `isTurnUsedUp` becomes false again. */
  constructor (loop: EventLoop, onNewTurn: () => void) {
    this.#loop = loop
    this.#onNewTurn = onNewTurn
  }

  /** Whether the next read must wait for the next turn. */
  get isTurnUsedUp (): boolean { return this.#turnBytes >= TURN_BYTES }

  inflate (payload: Buffer, maxBytes: number): Inflated {
    const data = inflateMessage(payload, maxBytes)
    if (this.#turnBytes === 0) this.#loop.atEndOfTurn(this)
    this.#turnBytes += costOf(data, maxBytes)
    return data
  }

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

  endTurn (): void {
    const wasUsedUp = this.isTurnUsedUp
    this.#turnBytes = 0
    if (wasUsedUp) this.#onNewTurn()
  }
}

function costOf (data: Inflated, maxBytes: number): number {
  return Math.max(MIN_MESSAGE_BYTES, typeof data === 'string' ? maxBytes : data.length)
}
