import { deflateMessage, type Deflate } from '../protocol/deflate.ts'
import { buildFrame, FIRST_BYTES, payloadOf, RSV1 } from '../protocol/frame-header.ts'
import type { OutgoingFrame } from '../../wire/frame.ts'
import { PreparedBatch } from './prepared-batch.ts'

/**
 * A message that is framed once, and compressed once per window size, however many connections
 * receive it. The constructor copies the payload, so the caller may reuse its buffer.
 */
export class PreparedMessage {
  readonly #opcode: OutgoingFrame['opcode']
  readonly #payload: Buffer
  readonly #plain: PreparedBatch
  /** The compressed frames, by zlib window size. */
  #deflated: Map<number, PreparedBatch> | undefined

  constructor ({ opcode, data }: OutgoingFrame) {
    const bytes = buildFrame(FIRST_BYTES[opcode], data)
    this.#opcode = opcode
    this.#payload = payloadOf(bytes)
    this.#plain = new PreparedBatch(bytes)
  }

  /** Returns the frame for a connection with these compression settings, if it has any. */
  frame (deflate: Deflate | undefined): PreparedBatch {
    if (deflate === undefined || this.#payload.length < deflate.threshold) return this.#plain
    // Control frames are never compressed (RFC 7692 §6.1).
    if (this.#opcode === 'ping') return this.#plain
    const { windowBits } = deflate
    this.#deflated ??= new Map()
    const frame = this.#deflated.get(windowBits) ?? this.#deflate(windowBits)
    this.#deflated.set(windowBits, frame)
    return frame
  }

  /** Returns the message without its framing. */
  toOutgoingFrame (): OutgoingFrame {
    const opcode = this.#opcode
    if (opcode === 'text') return { opcode, data: this.#payload.toString() }
    return { opcode, data: this.#payload }
  }

  #deflate (windowBits: number): PreparedBatch {
    const data = deflateMessage(this.#payload, windowBits)
    return new PreparedBatch(buildFrame(FIRST_BYTES[this.#opcode] | RSV1, data))
  }
}
