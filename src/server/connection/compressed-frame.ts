import { inflateAgain } from '../protocol/deflate.ts'
import type { MessagePart, RouteContext } from './ports.ts'

/**
 * A valid frame that waits in a full mailbox in the form in which it arrived.
 *
 * A full mailbox stops the next read, but not the current one, whose frames can decompress to a
 * thousand times its size.
 */
export class CompressedFrame {
  /** Whether its loss needs no report. Stored, so that discarding it costs no decompression. */
  readonly isForLibrary: boolean
  /** In Latin-1, because a Buffer of its own would be far larger than a short payload. */
  readonly #deflated: string
  readonly #isText: boolean
  /** In a batch, the positions of the messages that were handled on arrival. */
  #handledIndexes: Uint32Array | undefined

  /** `deflated` is the payload that has decompressed to `frame`. */
  constructor (deflated: Buffer, frame: string | Buffer, isForLibrary: boolean) {
    this.isForLibrary = isForLibrary
    this.#deflated = deflated.toString('latin1')
    this.#isText = typeof frame === 'string'
  }

  /** Records that only `queued` of a batch's `parts` are still to be handled. */
  keepOnly (queued: readonly MessagePart[], parts: readonly MessagePart[]): void {
    if (queued.length === parts.length) return
    const kept = new Set(queued)
    this.#handledIndexes =
      Uint32Array.from(parts.flatMap((part, index) => kept.has(part) ? [] : [index]))
  }

  /** Returns what the mailbox would otherwise hold: the frame, or the messages of a valid batch. */
  unpack (route: Pick<RouteContext, 'hasBatchingCodec' | 'split'>): readonly unknown[] {
    const data = inflateAgain(Buffer.from(this.#deflated, 'latin1'))
    const frame = this.#isText ? data.toString() : data
    const parts = route.hasBatchingCodec ? route.split(frame) : undefined
    if (parts === undefined) return [frame]
    const handled = new Set(this.#handledIndexes)
    return parts.filter((_part, index) => !handled.has(index))
  }
}
