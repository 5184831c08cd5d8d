import { Kysely, PostgresDialect } from 'kysely'
import type { Pool, PoolConfig } from 'pg'
import t, { type Test } from 'tap'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { FrozenClock } from '../../helpers/frozen-clock.ts'
import { findCodeBlock, readPage } from '../../helpers/manual/pages.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { startProxy } from '../../helpers/proxy.ts'

type SetStatus = (pool: Pool, id: number, status: string) => Promise<void>

const { encodeBroadcast, postgresSchema } = loadBuilt('fastify-websock/postgres')
const recipe = loadExample('recipes/postgres-orders')
const kyselyRecipe = loadExample('recipes/postgres-kysely')

const PAGE = 'docs/deployment/postgresql.md'
const QUERY_TIMEOUT_MS = 25_000
const CHECK_VIOLATION = '23514'
const QUERY_CANCELED = '57014'
const ADMIN_SHUTDOWN = '57P01'

// docs/docblocks.test.ts checks that the example of `encodeBroadcast` equals that of the page.
const TRANSACTIONS: Record<string, SetStatus> = {
  'the recipe': recipe.setStatus,
  'the page': (pool, id, status) => runCode(
    findCodeBlock(PAGE, 'ROLLBACK'), { pool, id, status, encodeBroadcast, orders: recipe.orders }
  )
}

const withKysely: SetStatus = (pool, id, status) =>
  kyselyRecipe.setStatus(new Kysely({ dialect: new PostgresDialect({ pool }) }), id, status)

void t.test('a transaction that fails', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  /** Returns a pool with one open connection through a proxy, and a direct pool. */
  async function setUp (t: Test, config: PoolConfig = {}) {
    const admin = await createDatabase(t, server)
    await admin.query(postgresSchema())
    await admin.query(`
      CREATE TABLE orders (id int PRIMARY KEY, status text CHECK (CASE status
        WHEN 'invalid' THEN false
        WHEN 'restart' THEN pg_terminate_backend(pg_backend_pid())
      END));
      INSERT INTO orders VALUES (1, 'new')`)
    const proxy = await startProxy(t, server.port)
    const { database } = admin.options
    const pool = createPool(t, proxy.port, { database, max: 1, idleTimeoutMillis: 0, ...config })
    // The failed query reports the error too.
    pool.on('connect', (client) => client.on('error', () => {}))
    const client = await pool.connect()
    client.release()

    async function checkNextWrite (): Promise<void> {
      await pool.query("INSERT INTO orders VALUES (2, 'next')")
      const { rows } = await admin.query('SELECT status FROM orders ORDER BY id')
      t.strictSame(rows, [{ status: 'new' }, { status: 'next' }])
    }
    return { admin, proxy, pool, checkNextWrite }
  }

  for (const [name, setStatus] of Object.entries(TRANSACTIONS)) {
    await t.test(`${name} loses no later write if the rollback times out`, async (t) => {
      const { proxy, pool, checkNextWrite } = await setUp(t, { query_timeout: QUERY_TIMEOUT_MS })
      const resume = proxy.pause()
      await t.rejects(expireTimeouts(() => setStatus(pool, 1, 'paid')), /Query read timeout/)
      resume()
      await checkNextWrite()
    })

    await t.test(`${name} keeps its connection after a rollback`, async (t) => {
      const { pool, checkNextWrite } = await setUp(t)
      await t.rejects(setStatus(pool, 1, 'invalid'), { code: CHECK_VIOLATION })
      t.equal(pool.idleCount, 1)
      await checkNextWrite()
    })

    await t.test(`${name} reports the first error if the session has ended`, async (t) => {
      const { pool, checkNextWrite } = await setUp(t)
      await t.rejects(setStatus(pool, 1, 'restart'), { code: ADMIN_SHUTDOWN })
      await checkNextWrite()
    })
  }

  await t.test('Kysely loses no later write after the advised timeout', async (t) => {
    const [, option = ''] = /^Set `(\w+_timeout)`/m.exec(readPage(PAGE))!
    const { admin, pool, checkNextWrite } = await setUp(t, { [option]: 1000 })
    const migration = await admin.connect()
    await migration.query('BEGIN; LOCK orders')
    await t.rejects(withKysely(pool, 1, 'paid'), { code: QUERY_CANCELED })
    await migration.query('COMMIT')
    migration.release()
    await pool.query('SET statement_timeout = 0')
    await checkNextWrite()
  })
})

/** Runs a task whose timers fire without a real wait. */
async function expireTimeouts (task: () => Promise<void>): Promise<void> {
  const clock = new FrozenClock()
  const restore = clock.install()
  const result = task()
  await clock.runUntilSettled(result).finally(restore)
  await result
}
