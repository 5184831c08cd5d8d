import type { CallsOwner } from '../owner.ts'

/** For this long after its start, the messages of a join belong to the burst that started it. */
const BURST_MS = 5_000
/** The additional room for a burst, as a multiple of `maxBufferedBytes`. */
const BURST_FACTOR = 16

/**
 * Called after a message of a join. Joins that start together also send their first messages
 * together, faster than a healthy client reads them.
 */
export function makeRoomForBurst ({ limits, transport }: CallsOwner, joinStartedAt: number): void {
  if (performance.now() - joinStartedAt > BURST_MS) return
  transport.queue.extendBufferLimit(limits.maxBufferedBytes * BURST_FACTOR)
}
