import type { Pool, PoolClient } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, startPostgres } from '../../helpers/brokers/postgres.ts'
import { begin } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { until } from '../../helpers/until.ts'

// Most of these tests call the SQL functions themselves, so that they control every step.

const DAY_MS = 24 * 60 * 60_000

void t.test('backlogs in PostgreSQL', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  async function install (t: Test): Promise<Pool> {
    const pool = await createDatabase(t, server)
    await pool.query(`${postgresSchema()} SELECT websock.open_channel()`)
    return pool
  }

  await t.test('does not rescan the relayed rows that an old snapshot retains', async (t) => {
    const pool = await install(t)
    await enqueue(pool, 1, 5_000)
    await (await begin(t, pool, 'ISOLATION LEVEL REPEATABLE READ')).query('TABLE websock.engine')
    const session = await openSession(t, pool)
    let visited = 0
    for (let hasMore = true; hasMore;) {
      await session.query('BEGIN')
      visited -= await countVisitedInOutbox(session)
      hasMore = await relay(session)
      visited += await countVisitedInOutbox(session)
      await session.query('COMMIT')
    }
    t.equal((await readHistory(pool)).length, 5_000)
    t.ok(visited < 4 * 5_000, `${visited} index entries were visited`)
  })

  await t.test('relays a transaction that commits during a drain, in order', async (t) => {
    const pool = await install(t)
    const late = await begin(t, pool)
    await enqueue(late, 1_501, 1_501)
    await enqueue(pool, 1, 700)
    await enqueue(late, 1_502, 1_502)
    await enqueue(pool, 701, 1_500)
    const session = await openSession(t, pool)
    await relay(session)

    await late.query('COMMIT')
    await enqueue(pool, 1_503, 1_503)
    await drain(session)

    const history = await readHistory(pool)
    t.strictSame(history.filter((n) => n <= 1_500), countTo(1_500))
    t.strictSame(history.filter((n) => n > 1_500), [1_501, 1_502, 1_503])
  })

  await t.test('keeps the order when sessions take turns, and a call fails', async (t) => {
    const pool = await install(t)
    await enqueue(pool, 1, 2_600)
    const [one, other] = [await openSession(t, pool), await openSession(t, pool)]
    for (const session of [one, other, other, one]) await relay(session)
    await one.query('BEGIN; SELECT websock.relay(); ROLLBACK')
    await drain(one)
    await drain(other)
    t.strictSame(await readHistory(pool), countTo(2_600))
  })

  await t.test('asks for no pause after it has only waited for a lock', async (t) => {
    const pool = await install(t)
    const maintenance = await begin(t, pool)
    await maintenance.query('REINDEX TABLE websock.pending')
    const polled = pool.query('SELECT min_pause_ms FROM websock.relay()')
    const findWaiting = () => pool.query('SELECT FROM pg_locks WHERE NOT granted')
    await until(async () => (await findWaiting()).rowCount === 1)
    // If the wait counted, the pause would be the longest one.
    await maintenance.query('SELECT pg_sleep(0.5); COMMIT')
    t.not((await polled).rows[0].min_pause_ms, 5_000)
  })

  await t.test('does not back off after a single slow poll', async (t) => {
    const pool = await install(t)
    await pool.query(`
      CREATE SEQUENCE polls;
      CREATE OR REPLACE FUNCTION websock.relay(OUT has_more boolean, OUT min_pause_ms int)
      LANGUAGE sql AS $$
        SELECT false, CASE nextval('public.polls') WHEN 2 THEN ${DAY_MS} ELSE 0 END
      $$`)
    await startEngine(t, postgresEngine(pool, { pollMs: 1 }))
    await t.resolves(until(async () => (await pool.query('TABLE polls')).rows[0].last_value > 3))
  })

  for (const { name, count, bytes, atMost } of [
    { name: 'many entries', count: 2_100, bytes: 0, atMost: 2_000 },
    { name: 'large entries', count: 18, bytes: 1_000_000, atMost: 16 }
  ]) {
    await t.test(`deletes an expiry of ${name} in steps, and the topic last`, async (t) => {
      const pool = await install(t)
      await pool.query(`
        INSERT INTO websock.pending (topic, keep_messages, keep_ms, payload)
        SELECT md5('a')::uuid, 65536, 60000, repeat('x', $2)::bytea
        FROM generate_series(1, $1)`, [count, bytes])
      await drain(await openSession(t, pool))
      await pool.query(`
        UPDATE websock.topics SET used_at = used_at - ${2 * DAY_MS}, sweep_at = 0;
        UPDATE websock.entries SET added_at = added_at - ${2 * DAY_MS}`)

      await pool.query('SELECT websock.sweep_topic(topics) FROM websock.topics')
      t.strictSame(await countRows(pool), { topics: 1, entries: count - atMost })

      await until(async () => !(await pool.query('SELECT websock.sweep()')).rows[0].sweep)
      t.strictSame(await countRows(pool), { topics: 0, entries: 0 })
    })
  }

  await t.test('hides the entries above a reduced retention until they are deleted', async (t) => {
    const pool = await install(t)
    await enqueue(pool, 1, 2_100)
    await drain(await openSession(t, pool))
    const { log } = await startEngine(t, postgresEngine(pool))

    await log.append('k:a', Uint8Array.of(1), { messages: 3, ms: 60_000 })

    t.strictSame(await countRows(pool), { topics: 1, entries: 101 })
    t.equal((await log.read('k:a', undefined, 100)).entries.length, 3)
    await pool.query('UPDATE websock.topics SET sweep_at = 0')
    await until(async () => !(await pool.query('SELECT websock.sweep()')).rows[0].sweep)
    t.strictSame(await countRows(pool), { topics: 1, entries: 3 })
  })

  await t.test('leaves the retention alone when a read keeps a topic alive', async (t) => {
    const pool = await install(t)
    const { log } = await startEngine(t, postgresEngine(pool))
    await log.append('topic', Uint8Array.of(1), { messages: 10, ms: 7 * DAY_MS })
    await pool.query(`UPDATE websock.topics SET used_at = used_at - ${DAY_MS}`)

    t.equal((await log.read('topic', undefined, 1)).entries.length, 1)

    const { rows } = await pool.query(`
      SELECT keep_messages, keep_ms::int, used_at > websock.now_ms() - ${DAY_MS / 2} AS is_fresh
      FROM websock.topics`)
    t.strictSame(rows, [{ keep_messages: 10, keep_ms: 7 * DAY_MS, is_fresh: true }])
  })
})

/** Opens a connection with the planner settings of a node. */
async function openSession (t: Test, pool: Pool): Promise<PoolClient> {
  const session = await begin(t, pool)
  await session.query('COMMIT; SET enable_seqscan = off; SET jit = off')
  return session
}

async function enqueue (database: Pool | PoolClient, first: number, last: number): Promise<void> {
  await database.query(`
    SELECT count(websock.broadcast('a', jsonb_build_object('n', n), 65536, 600000))
    FROM generate_series($1::int, $2) AS n`, [first, last])
}

/** Relays one batch, and resolves with whether there may be more. */
async function relay (session: PoolClient): Promise<boolean> {
  return (await session.query('SELECT has_more FROM websock.relay()')).rows[0].has_more
}

function drain (session: PoolClient): Promise<void> {
  return until(async () => !await relay(session))
}

/** Only the difference within a transaction is meaningful. */
async function countVisitedInOutbox (session: PoolClient): Promise<number> {
  const { rows } = await session.query(
    "SELECT pg_stat_get_xact_tuples_returned('websock.pending_pkey'::regclass)::int AS visited"
  )
  return rows[0].visited
}

async function readHistory (pool: Pool): Promise<number[]> {
  const envelopeBytes = 8
  const { rows } = await pool.query('SELECT payload FROM websock.entries ORDER BY number')
  return rows.map(({ payload }) => JSON.parse(payload.subarray(envelopeBytes)).n)
}

async function countRows (pool: Pool): Promise<{ topics: number, entries: number }> {
  const { rows } = await pool.query(`SELECT
    (SELECT count(*)::int FROM websock.topics) AS topics,
    (SELECT count(*)::int FROM websock.entries) AS entries`)
  return rows[0]
}

function countTo (last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1)
}
