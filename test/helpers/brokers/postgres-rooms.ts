import type { Pool, PoolClient } from 'pg'
import {
  encodeBroadcast, postgresEngine, type EncodeBroadcastOptions, type PostgresEngineOptions
} from '../../../src/engines/postgres-engine.ts'
import { room, startRooms } from '../pubsub/kept-rooms.ts'
import type { App, Teardown } from '../server.ts'

/** Starts an app of `startRooms` on PostgreSQL, and waits until its engine is connected. */
export async function startPostgresRooms (
  t: Teardown, pool: Pool, options: PostgresEngineOptions = {}, routes?: (app: App) => void
): ReturnType<typeof startRooms> {
  const engine = postgresEngine(pool, { pollMs: 10, ...options })
  const node = await startRooms(t, { engine }, routes)
  await node.app.websock.engineReady()
  return node
}

/** Begins a transaction on a connection of its own, which is closed when the test ends. */
export async function begin (t: Teardown, pool: Pool, isolation = ''): Promise<PoolClient> {
  const client = await pool.connect()
  t.teardown(() => client.release(true))
  await client.query(`BEGIN ${isolation}`)
  return client
}

/** Broadcasts a number to the room `a` through SQL: in the client's transaction, or in its own. */
export async function broadcastInSql (
  database: Pool | PoolClient, n: number, options?: EncodeBroadcastOptions
): Promise<void> {
  const encoded = encodeBroadcast(room('a'), { event: 'said', n }, options)
  await database.query('SELECT websock.broadcast($1)', [encoded])
}
