import { copyUnpooled } from '../../server/values/bytes.ts'

const SLAB_BYTES = 64 * 1024
const MAX_PACKED_BYTES = 4 * 1024

/**
 * Copies payloads for a broker client that writes them later, so that the caller of `publish` may
 * reuse its buffer.
 *
 * Small payloads are packed into slabs that hold nothing else. That is as fast as Node's buffer
 * pool, but a queue of them does not keep unrelated memory alive while the broker is slow.
 */
export class PayloadCopier {
  #slab = Buffer.alloc(0)
  #usedBytes = 0

  copy (payload: Uint8Array): Buffer {
    if (payload.length > MAX_PACKED_BYTES) return copyUnpooled(payload)
    if (this.#usedBytes + payload.length > this.#slab.length) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
      this.#usedBytes = 0
    }
    const start = this.#usedBytes
    this.#slab.set(payload, start)
    this.#usedBytes += payload.length
    return this.#slab.subarray(start, this.#usedBytes)
  }
}
