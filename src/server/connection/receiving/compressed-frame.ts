import { inflateAgain } from '../../protocol/deflate.ts'
import type { MessagePart, RouteContext } from '../ports.ts'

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
  /** For a batch: one bit for each message, which is set if it was handled on arrival. */
  #handledBits: Uint8Array | undefined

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
    const bits = new Uint8Array(Math.ceil(parts.length / 8))
    for (const [index, part] of parts.entries()) {
      if (!kept.has(part)) bits[index >> 3] = (bits[index >> 3] ?? 0) | (1 << (index & 7))
    }
    this.#handledBits = bits
  }

  /** Returns what the mailbox would otherwise hold: the frame, or the messages of a valid batch. */
  unpack (route: Pick<RouteContext, 'hasBatchingCodec' | 'split'>): readonly unknown[] {
    const data = inflateAgain(Buffer.from(this.#deflated, 'latin1'))
    const frame = this.#isText ? data.toString() : data
    const parts = route.hasBatchingCodec ? route.split(frame) : undefined
    return parts?.filter((_part, index) => !this.#wasHandled(index)) ?? [frame]
  }

  #wasHandled (index: number): boolean {
    return ((this.#handledBits?.[index >> 3] ?? 0) & (1 << (index & 7))) !== 0
  }
}
