import { inflateAgain } from '../protocol/deflate.ts'
import type { MessagePart } from './ports.ts'

/**
 * A valid frame that waits in a full mailbox in the form in which it arrived.
 *
 * A full mailbox stops the next read, but not the current one, whose frames can decompress to a
 * thousand times its size.
 */
export class CompressedFrame {
  /** How many messages the handler misses if this frame is discarded. */
  readonly messageCount: number
  /** In Latin-1, because a Buffer of its own would be far larger than a short payload. */
  readonly #deflated: string
  readonly #isText: boolean

  /** `deflated` is the payload that has decompressed to `frame`. */
  constructor (deflated: Buffer, frame: string | Buffer, messageCount: number) {
    this.messageCount = messageCount
    this.#deflated = deflated.toString('latin1')
    this.#isText = typeof frame === 'string'
  }

  inflate (): string | Buffer {
    const data = inflateAgain(Buffer.from(this.#deflated, 'latin1'))
    return this.#isText ? data.toString() : data
  }
}

/** A compressed frame of a batching codec. It is split again in its turn. */
export class CompressedBatch extends CompressedFrame {
  /** The positions of the messages that were handled on arrival: responses to `ws.ask`. */
  #handledIndexes: Uint32Array | undefined

  /** Records that only `queued` of the frame's `parts` are still to be handled. */
  keepOnly (queued: readonly MessagePart[], parts: readonly MessagePart[]): void {
    if (queued.length === parts.length) return
    const kept = new Set(queued)
    this.#handledIndexes =
      Uint32Array.from(parts.flatMap((part, index) => kept.has(part) ? [] : [index]))
  }

  /** Returns those of the frame's parts that are still to be handled. */
  selectQueued (parts: readonly MessagePart[]): MessagePart[] {
    const handled = new Set(this.#handledIndexes)
    return parts.filter((_part, index) => !handled.has(index))
  }
}
