import { getHeapStatistics } from 'node:v8'
import type { EventLoop, TickTask } from '../../scheduling/event-loop.ts'
import { getOrAdd } from '../../maps.ts'

const MIB = 1024 * 1024
/** V8's heap limit includes its young generation, which keeps nothing. This is its largest size. */
const YOUNG_GENERATION_BYTES = 192 * MIB
/** A string can take twice its size on the wire, so this leaves the app half of its heap. */
const SHARE_OF_HEAP = 1 / 4
const MIN_RESERVE_BYTES = 16 * MIB

/** The queued messages of a client that has left. */
export interface CountedBacklog {
  /** Identifies its client, and never changes. */
  readonly key: string
  /** Drops the messages, because the reserve is exceeded. */
  evict (): void
}

interface Share {
  bytes: number
  readonly sizes: Map<CountedBacklog, number>
}

/**
 * The reserve for the backlogs of all clients that have left. A connection limit does not bound
 * them, because they outlast their sockets. Above the reserve, the client that holds most loses its
 * largest backlog, so that filling the reserve costs the others nothing.
 */
export class Backlogs implements TickTask {
  readonly maxBytes: number
  readonly #loop: EventLoop
  readonly #shares = new Map<string, Share>()
  #bytes = 0

  constructor (loop: EventLoop) {
    const heapBytes = getHeapStatistics().heap_size_limit - YOUNG_GENERATION_BYTES
    this.#loop = loop
    this.maxBytes = Math.max(heapBytes * SHARE_OF_HEAP, MIN_RESERVE_BYTES)
  }

  get bytes (): number { return this.#bytes }

  countOf (key: string): number { return this.#shares.get(key)?.sizes.size ?? 0 }

  /** Adds a backlog, or updates its size. Evictions run the app's code, so they follow the tick. */
  set (backlog: CountedBacklog, bytes: number): void {
    const share = getOrAdd(this.#shares, backlog.key, () => ({ bytes: 0, sizes: new Map() }))
    this.#add(share, bytes - (share.sizes.get(backlog) ?? 0))
    share.sizes.set(backlog, bytes)
    if (this.#bytes > this.maxBytes) this.#loop.atEndOfTick(this)
  }

  delete (backlog: CountedBacklog): void {
    const share = this.#shares.get(backlog.key)
    if (share === undefined) return
    this.#add(share, -(share.sizes.get(backlog) ?? 0))
    share.sizes.delete(backlog)
    if (share.sizes.size === 0) this.#shares.delete(backlog.key)
  }

  #add (share: Share, bytes: number): void {
    share.bytes += bytes
    this.#bytes += bytes
  }

  endTick (): void {
    while (this.#bytes > this.maxBytes) {
      const { sizes } = largest([...this.#shares.values()], ({ bytes }) => bytes)
      const [backlog, bytes] = largest([...sizes], ([, size]) => size)
      // The limits of its own connection bound a single backlog.
      if (bytes === this.#bytes) return
      this.delete(backlog)
      backlog.evict()
    }
  }
}

/** Of equal ones it returns the last, which is the newest. */
function largest<Item> (items: readonly Item[], sizeOf: (item: Item) => number): Item {
  return items.reduce((best, item) => sizeOf(item) >= sizeOf(best) ? item : best)
}
