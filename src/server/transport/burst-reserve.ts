import { getOrAdd } from '../maps.ts'
import { QUEUED_OVERHEAD_BYTES, type SendBacklog } from './send-backlog.ts'
import type { PreparedBatch } from './prepared-batch.ts'
import { MAX_BATCH_BYTES } from './write-batcher.ts'

const MAX_BYTES = 64 * 1024 * 1024
/** Ranking the bursts visits every frame, so an eviction makes room for many more. */
const BYTES_AFTER_EVICTION = MAX_BYTES * 7 / 8

/** What the reserve needs from a burst. */
export interface ReservedBurst {
  /** Who the connection belongs to: its key of `maxConnectionsPerKey`, or else its address. */
  readonly client: string
  readonly frames: SendBacklog<PreparedBatch>
  /** How fast the client has read since the burst began, in bytes per millisecond. */
  readonly speed: number
  /** Gives back all frames. */
  evict (): void
}

/**
 * The memory for the bursts of all connections of an app, so that it does not grow with their
 * number. When it is full, the client that holds the most loses its slowest connection. So filling
 * it costs no other client its burst.
 */
export class BurstReserve {
  #bytes = 0
  /** The bursts that hold at least one frame. */
  readonly #bursts = new Set<ReservedBurst>()
  /**
   * How many bursts hold each large frame, which counts only once. A smaller frame counts for each
   * holder, because writing it may copy it.
   */
  readonly #holders = new Map<PreparedBatch, number>()

  /** The memory in use. */
  get bytes (): number { return this.#bytes }

  /** Counts a frame that a burst has added. Above the limit, it evicts bursts. */
  take (burst: ReservedBurst, frame: PreparedBatch): void {
    const others = this.#holders.get(frame) ?? 0
    if (frame.length >= MAX_BATCH_BYTES) this.#holders.set(frame, others + 1)
    this.#bytes += QUEUED_OVERHEAD_BYTES + (others === 0 ? frame.length : 0)
    this.#bursts.add(burst)
    if (this.#bytes > MAX_BYTES) this.#evict()
  }

  /** Counts a frame that a burst has removed. */
  giveBack (burst: ReservedBurst, frame: PreparedBatch): void {
    const others = (this.#holders.get(frame) ?? 1) - 1
    if (others === 0) this.#holders.delete(frame)
    else this.#holders.set(frame, others)
    this.#bytes -= QUEUED_OVERHEAD_BYTES + (others === 0 ? frame.length : 0)
    if (burst.frames.length === 0) this.#bursts.delete(burst)
  }

  #evict (): void {
    for (const burst of this.#rankForEviction()) {
      if (this.#bytes <= BYTES_AFTER_EVICTION) return
      burst.evict()
    }
  }

  /** Ranks each burst by what its client holds in it and in its faster connections. */
  #rankForEviction (): ReservedBurst[] {
    const fastestFirst = Array.from(this.#bursts, (burst) => ({ burst, speed: burst.speed }))
      .sort((one, other) => other.speed - one.speed)
    const clients = new Map<string, { bytes: number }>()
    const ranked = fastestFirst.map(({ burst }) => {
      const client = getOrAdd(clients, burst.client, () => ({ bytes: 0 }))
      client.bytes += this.#shareOf(burst)
      return { burst, bytes: client.bytes }
    })
    return ranked.sort((one, other) => other.bytes - one.bytes).map(({ burst }) => burst)
  }

  #shareOf ({ frames }: ReservedBurst): number {
    let bytes = 0
    for (const frame of frames) {
      bytes += QUEUED_OVERHEAD_BYTES + frame.length / (this.#holders.get(frame) ?? 1)
    }
    return bytes
  }
}
