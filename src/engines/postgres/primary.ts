import { randomUUID } from 'node:crypto'
import type { Query } from './connection.ts'
import { isRejection } from './explain-error.ts'

/** The server that a session is connected to. */
export interface Primary {
  /** Changes with a restart or a failover. */
  readonly id: string
  /** The earliest time at which it may have become the primary, in ms of `performance.now()`. */
  readonly since: number
}

interface ServerEvent {
  /** The server's own timestamp. */
  readonly timestamp: string
  /** In ms of `performance.now()`. */
  readonly at: number
}

/** Identifies the server. What it does not reveal makes the gap after a failover seem longer. */
export async function identifyPrimary (query: Query): Promise<Primary> {
  const start = await findEvent(query, 'pg_postmaster_start_time()')
  // A promoted standby became the primary after the last transaction that it replayed.
  const lastReplay = await findEvent(query, 'pg_last_xact_replay_timestamp()')
  return {
    id: start?.timestamp ?? randomUUID(),
    since: Math.max(start?.at ?? -Infinity, lastReplay?.at ?? -Infinity)
  }
}

/** Resolves with undefined if the function returns NULL, or the server does not offer it. */
async function findEvent (query: Query, functionCall: string): Promise<ServerEvent | undefined> {
  try {
    const [row] = await query<{ timestamp: string, age_ms: string }>(`
      SELECT date_part('epoch', happened_at) AS timestamp,
        1000 * date_part('epoch', now() - happened_at) AS age_ms
      FROM ${functionCall} AS happened_at WHERE happened_at IS NOT NULL`)
    if (row === undefined) return undefined
    return { timestamp: row.timestamp, at: performance.now() - Number(row.age_ms) }
  } catch (error) {
    // Managed services disable or revoke some built-in functions.
    if (isRejection(error)) return undefined
    throw error
  }
}
