import { compact } from '../../values/bytes.ts'
import type { LogEntry } from '../../engine.ts'

/**
 * A payload up to this size is stored as a latin1 string, which has one byte per character and 16
 * of overhead. An unpooled Buffer has about 200.
 */
const MAX_PACKED_BYTES = 1024
/** The memory of an entry besides its payload: the object, its id, and the string or the Buffer. */
const PACKED_OVERHEAD_BYTES = 220
const BUFFER_OVERHEAD_BYTES = 400

/** A log entry in the history cache. It shares no memory with the entry that it was made from. */
export class CachedEntry implements LogEntry {
  readonly id: string
  readonly previous: string
  /** Orders the entries of all topics for eviction. */
  readonly sequence: number
  /** When the log stored the entry, in milliseconds of `performance.now()`. */
  readonly storedAt: number
  readonly #stored: string | Uint8Array

  constructor ({ id, previous, payload }: LogEntry, sequence: number, storedAt: number) {
    this.id = id
    this.previous = previous
    this.sequence = sequence
    this.storedAt = storedAt
    // A view would keep Node's whole buffer pool alive, or the chunk that the socket has read.
    this.#stored = payload.length > MAX_PACKED_BYTES
      ? compact(payload)
      : Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('latin1')
  }

  /** Copies a small payload on each access. */
  get payload (): Uint8Array {
    return typeof this.#stored === 'string' ? Buffer.from(this.#stored, 'latin1') : this.#stored
  }

  /** The memory that counts towards `maxKeptBytes`. */
  get bytes (): number {
    const isPacked = typeof this.#stored === 'string'
    return this.#stored.length + (isPacked ? PACKED_OVERHEAD_BYTES : BUFFER_OVERHEAD_BYTES)
  }
}
