const MIN_CAPACITY = 1024
const EMPTY = Buffer.alloc(0)

/**
 * Accumulates bytes that arrive in pieces. However small the pieces are, it uses at most twice the
 * bytes received, or 1 KiB if that is more.
 */
export class GrowingBuffer {
  length = 0
  #bytes = EMPTY

  /** Appends a copy of `source[from, to)`. The buffer never grows beyond `maxLength`. */
  append (source: Buffer, from: number, to: number, maxLength: number): void {
    const length = this.length + to - from
    this.reserve(length, maxLength)
    source.copy(this.#bytes, this.length, from, to)
    this.length = length
  }

  /** Returns a view of all bytes so far. */
  view (): Buffer {
    return this.#bytes.subarray(0, this.length)
  }

  /** Makes room for `length` bytes in all, which must have been received. */
  reserve (length: number, maxLength: number): void {
    if (length <= this.#bytes.length) return
    const capacity = Math.min(maxLength, Math.max(MIN_CAPACITY, length * 2))
    // Unpooled, because a retained view would keep Node's whole buffer pool alive.
    const bytes = Buffer.allocUnsafeSlow(capacity)
    this.#bytes.copy(bytes, 0, 0, this.length)
    this.#bytes = bytes
  }
}
