import { totalmem } from 'node:os'
import type { ThrottledLogger } from '../logging/throttled-logger.ts'

/** A generous estimate of a connection's own memory, with its request. */
const CONNECTION_BYTES = 16 * 1024

/** The share of the machine's or container's memory that unsent bytes can take. */
const SHARE_OF_MEMORY = 0.25

const EXCEEDED = 'long polling has closed connections that were not polled, because they exceed ' +
  'their reserve of memory. Set `maxConnectionsPerKey`, or limit the rate of requests at the proxy'

/** What the reserve needs from a connection. */
export interface Reserved {
  readonly retainedBytes: number
  /** The part of `retainedBytes` that waits for the client in buffers, outside the heap. */
  readonly unsentBytes: number
  /** Must run no application code, because a broadcast can cause it. */
  destroy (): unknown
}

/**
 * The memory for the polling connections that cost their clients no socket. One socket can open any
 * number of them. Above the limit, those that have been here for longest are closed. Rejecting the
 * newest would let a flood keep all other clients out.
 */
export class Reserve {
  readonly #maxBytes: number
  /**
   * What an unsent byte counts, from 0 to 1. Real clients download without holding a poll, so the
   * heap's limit must not close them while the process has memory to spare.
   */
  readonly #unsentWeight: number
  readonly #log: ThrottledLogger
  /** Oldest first. */
  readonly #sizes = new Map<Reserved, number>()
  #bytes = 0

  constructor (maxBytes: number, log: ThrottledLogger) {
    // Without a limit, `constrainedMemory` returns 0 or a huge number.
    const memoryBytes = Math.min(process.constrainedMemory() || Infinity, totalmem())
    this.#maxBytes = maxBytes
    this.#unsentWeight = Math.min(1, maxBytes / (memoryBytes * SHARE_OF_MEMORY))
    this.#log = log
  }

  add (connection: Reserved): void {
    const { retainedBytes, unsentBytes } = connection
    const discount = Math.floor(unsentBytes * (1 - this.#unsentWeight))
    const bytes = CONNECTION_BYTES + retainedBytes - discount
    this.#bytes += bytes - (this.#sizes.get(connection) ?? 0)
    this.#sizes.set(connection, bytes)
    if (this.#bytes > this.#maxBytes) this.#evict()
  }

  /** Measures a connection again, if it is in the reserve. */
  update (connection: Reserved): void {
    if (this.#sizes.has(connection)) this.add(connection)
  }

  delete (connection: Reserved): void {
    this.#bytes -= this.#sizes.get(connection) ?? 0
    this.#sizes.delete(connection)
  }

  #evict (): void {
    for (const oldest of this.#sizes.keys()) {
      // The limits of its route bound a single connection.
      if (this.#bytes <= this.#maxBytes || this.#sizes.size === 1) return
      this.delete(oldest)
      oldest.destroy()
      this.#log.logThrottled('warn', {}, EXCEEDED)
    }
  }
}
