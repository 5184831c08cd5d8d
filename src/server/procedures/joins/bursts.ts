import { ROUTE_OPTIONS } from '../../options/options.ts'
import type { CallsOwner } from '../owner.ts'

const [, DEFAULT_MAX_TASKS] = ROUTE_OPTIONS.maxTasks
/** For this long after its start, the messages of a join belong to the burst that started it. */
const BURST_MS = 5_000
/** The additional room for a burst, as a multiple of `maxBufferedBytes`. */
const BURST_FACTOR = 16

/**
 * Whether a client may stop pacing its joins, and the calls behind them. Besides tripping a
 * `rateLimit`, a burst could get 429 from a low `maxTasks`, or have its replies dropped.
 */
export function acceptsBursts ({ rateLimit, maxTasks, slowPeer }: CallsOwner['limits']): boolean {
  return rateLimit === undefined && maxTasks >= DEFAULT_MAX_TASKS && slowPeer !== 'drop'
}

/**
 * Called after a message of an unpaced join. Joins that start together also send their first
 * messages together, faster than a healthy client reads them.
 */
export function makeRoomForBurst ({ limits, transport }: CallsOwner, joinStartedAt: number): void {
  if (performance.now() - joinStartedAt > BURST_MS) return
  transport.queue.extendBufferLimit(limits.maxBufferedBytes * BURST_FACTOR)
}
