import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { Client, type Pool } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { join, keep, readNumbers } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

void t.test('connecting to PostgreSQL', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  for (const name of ['pg_last_xact_replay_timestamp', 'pg_postmaster_start_time']) {
    await t.test(`connects to a service that rejects ${name}()`, async (t) => {
      const pool = await createDatabase(t, server)
      await replaceBuiltIn(pool, `${name}()`, 'timestamptz', 'RAISE feature_not_supported')
      const node = await startEngine(t, postgresEngine(pool))
      await node.subscribe('topic')
      await node.publish('topic', 1)
      await node.receives(1)
      t.strictSame([node.turns, node.warnings], [['up'], []])
    })
  }

  await t.test('frees a notification queue that was full when it connects', async (t) => {
    const pool = await createDatabase(t, server)
    await imitateQueue(pool)
    await pool.query('UPDATE queue SET is_full = true')
    const node = await startEngine(t, postgresEngine(pool))
    t.strictSame(node.turns, ['down', 'up'])
  })

  await t.test('frees a notification queue that was full while it is connected', async (t) => {
    const pool = await createDatabase(t, server)
    await imitateQueue(pool)
    const node = await startEngine(t, postgresEngine(pool))
    await pool.query('UPDATE queue SET is_full = true')
    await t.rejects(node.publish('topic', 1), { code: '54000' })
    await t.resolves(node.publish('topic', 2))
  })

  await t.test('backs off while the login is rejected, and not after it has worked', async (t) => {
    const proxy = await startProxy(t, server.port)
    const pool = createPool(t, proxy.port, { user: 'late' })
    const delays = skipReconnectDelays(t)
    const node = await startEngine(t, postgresEngine(pool), 'down')
    await until(() => delays.length >= 6)
    t.strictSame(delays.slice(0, 6), [500, 1_000, 2_000, 4_000, 8_000, 8_000])

    await server.query('CREATE ROLE late LOGIN SUPERUSER')
    await node.isUp()
    delays.length = 0
    // From now on, connections fail without an answer from PostgreSQL.
    proxy.targetPort = await startResettingServer(t)
    proxy.cut()
    await until(() => delays.length >= 3)
    t.strictSame(delays.slice(0, 3), [500, 500, 500])
  })

  for (const settings of [{ binary: true }, { options: '-c array_nulls=off' }]) {
    await t.test(`works with the pool settings ${JSON.stringify(settings)}`, async (t) => {
      const { database } = (await createDatabase(t, server)).options
      const pool = createPool(t, server.port, { database, ...settings })
      const node = await startPostgresRooms(t, pool)
      await node.emit('a', 1, 2)
      t.strictSame(await readNumbers(await join(t, node, '/rooms/a?last=2'), 2), [1, 2])
      t.strictSame(node.logs, [])
    })
  }

  await t.test('does not inherit a statement_timeout', async (t) => {
    const { database } = (await createDatabase(t, server)).options
    const pool = createPool(t, server.port, { database, statement_timeout: 60_000 })
    const { log } = await startEngine(t, postgresEngine(pool))
    await pool.query(`ALTER TABLE websock.entries
      ADD timeout text DEFAULT current_setting('statement_timeout')`)
    await log.append('topic', Uint8Array.of(1), keep)
    t.strictSame((await pool.query('SELECT timeout FROM websock.entries')).rows, [{ timeout: '0' }])
  })

  await t.test('uses the pool inside the decorator of @fastify/postgres', async (t) => {
    const pool = await createDatabase(t, server)
    /** Like a real client, it has a default database, but that is on the test's server. */
    class ClientWithDefault extends Client {
      constructor (options?: object) { super(options ?? server.url) }
    }
    const decorator = { pool, Client: ClientWithDefault, query: pool.query.bind(pool) }
    await startEngine(t, postgresEngine(decorator))
    t.equal((await pool.query("SELECT FROM pg_namespace WHERE nspname = 'websock'")).rowCount, 1)
  })
})

/** Replaces a function of `pg_catalog` in one database. The original gets the prefix `real_`. */
async function replaceBuiltIn (
  pool: Pool, signature: string, resultType: string, body: string
): Promise<void> {
  await pool.query(`
    ALTER FUNCTION pg_catalog.${signature} RENAME TO real_${signature.split('(')[0]};
    CREATE FUNCTION pg_catalog.${signature} RETURNS ${resultType}
    LANGUAGE plpgsql AS $$ BEGIN ${body}; END $$`)
}

/** Imitates a queue that stays full until it is measured. A real one has up to 8 GB. */
async function imitateQueue (pool: Pool): Promise<void> {
  await pool.query('CREATE TABLE queue AS SELECT false AS is_full')
  await replaceBuiltIn(pool, 'pg_notify(text, text)', 'void', `
    IF (SELECT is_full FROM public.queue) THEN RAISE program_limit_exceeded; END IF;
    PERFORM real_pg_notify($1, $2)`)
  await replaceBuiltIn(pool, 'pg_notification_queue_usage()', 'float8',
    'UPDATE public.queue SET is_full = false; RETURN 0')
}

/** Resolves with the port of a server that closes every connection. */
async function startResettingServer (t: Test): Promise<number> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  t.teardown(() => { server.close() })
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

/** Removes the jitter, and records the delays between connection attempts instead of waiting. */
function skipReconnectDelays (t: Test): number[] {
  const delays: number[] = []
  const realSetTimeout = setTimeout
  t.capture(Math, 'random', () => 0.5)
  t.capture(globalThis, 'setTimeout', (callback: () => void, ms: number) => {
    const isReconnect = Number.isInteger(Math.log2(ms / 500)) && ms >= 500
    if (isReconnect) delays.push(ms)
    return realSetTimeout(callback, isReconnect ? 10 : ms)
  })
  return delays
}
