import { ROUTE_OPTIONS } from '../options/options.ts'
import type { CallsOwner } from './owner.ts'

const [, DEFAULT_MAX_TASKS] = ROUTE_OPTIONS.maxTasks

/**
 * Whether a client may stop pacing its joins, and the calls behind them. Besides tripping a
 * `rateLimit`, a burst could get 429 from a low `maxTasks`, or have its replies dropped.
 */
export function acceptsBursts ({ rateLimit, maxTasks, slowPeer }: CallsOwner['limits']): boolean {
  return rateLimit === undefined && maxTasks >= DEFAULT_MAX_TASKS && slowPeer !== 'drop'
}
