import { LENGTH_BITS } from './frame-header.ts'
import { GrowingBuffer } from './growing-buffer.ts'
import { unmask } from './unmask.ts'

const KEY_BYTES = 4
/** A shorter chunk is copied, because its Buffer object would be too large a share of its cost. */
const MIN_RETAINED_BYTES = 1024

/**
 * Collects a frame that spans chunks, including its header, and unmasks its payload as it arrives.
 *
 * It retains whole chunks until `view` is called, so that a large frame is assembled in one
 * allocation. A buffer that grew with the chunks would cause more major garbage collections.
 * Like a `GrowingBuffer`, it uses at most twice the bytes received, or 1 KiB if that is more.
 */
export class PartialFrame {
  readonly firstByte: number
  length = 0
  /** Whether the payload so far is ASCII. */
  isAscii = true
  /** For text that has been validated, the bytes of its last character if that is incomplete. */
  unfinishedCharacter: Buffer | undefined
  /** The size of the header. Until its second byte has arrived, that of the shortest one. */
  #headerBytes = 2 + KEY_BYTES
  /** The masking key twice, so that it can be read from each of its four offsets. */
  readonly #keys = Buffer.alloc(2 * KEY_BYTES)
  readonly #assembled = new GrowingBuffer()
  /** The chunks that follow the bytes of `#assembled`. */
  #retained: Buffer[] = []

  constructor (firstByte: number) {
    this.firstByte = firstByte
  }

  get hasPayload (): boolean { return this.length > this.#headerBytes }

  /**
   * Appends `chunk[from, to)`, and unmasks its payload in place. Returns that payload's offset.
   * No buffer grows beyond `maxLength`.
   */
  append (chunk: Buffer, from: number, to: number, maxLength: number): number {
    let payloadAt = from
    while (payloadAt < to && this.length < this.#headerBytes) {
      this.#appendHeaderByte(chunk[payloadAt++] as number)
    }
    if (payloadAt < to) {
      const keyAt = (this.length - this.#headerBytes) % KEY_BYTES
      if (!unmask(chunk, payloadAt, to, this.#keys, keyAt)) this.isAscii = false
      this.length += to - payloadAt
    }
    // Memory that holds other bytes too may be large, or belong to a message that the app now owns.
    if (to - from >= MIN_RETAINED_BYTES && to - from === chunk.buffer.byteLength) {
      this.#retained.push(chunk)
    } else {
      this.#assemble(maxLength)
      this.#assembled.append(chunk, from, to, maxLength)
    }
    return payloadAt
  }

  /** Returns a view of all bytes so far. */
  view (): Buffer {
    this.#assemble(this.length)
    return this.#assembled.view()
  }

  #appendHeaderByte (byte: number): void {
    if (this.length === 1) this.#headerBytes += extendedLengthBytes(byte)
    const keyAt = this.length - (this.#headerBytes - KEY_BYTES)
    if (keyAt >= 0) this.#keys[keyAt] = this.#keys[keyAt + KEY_BYTES] = byte
    this.length++
  }

  #assemble (maxLength: number): void {
    this.#assembled.reserve(this.length, maxLength)
    for (const chunk of this.#retained) this.#assembled.append(chunk, 0, chunk.length, maxLength)
    this.#retained = []
  }
}

/** Returns the size of the extended length that the second byte of a header announces. */
function extendedLengthBytes (secondByte: number): number {
  const length = secondByte & LENGTH_BITS
  if (length < 126) return 0
  return length === 126 ? 2 : 8
}
