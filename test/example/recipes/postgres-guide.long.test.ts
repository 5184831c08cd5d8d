import { Kysely, PostgresDialect } from 'kysely'
import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { postgresSchema } from '../../../src/engines/postgres-engine.ts'
import { typed, type KeptTopic } from '../../../src/index.ts'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt, loadExample } from '../../helpers/built.ts'
import { connect } from '../../helpers/client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { runBlock } from '../../helpers/manual/run-block.ts'

type SetStatus<Database> = (db: Database, id: number, status: string) => Promise<void>

const withPg = loadExample('recipes/postgres-orders') as {
  orders: KeptTopic<object>, setStatus: SetStatus<Pool>
}
const { encodeBroadcast } = loadBuilt('fastify-websock/postgres')
const withKysely = loadExample('recipes/postgres-kysely') as {
  setStatus: SetStatus<Kysely<unknown>>
}

void t.test('the code of the PostgreSQL guide', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  /** Creates one order, which cannot be committed with the status `invalid`. */
  async function createOrders (t: Test): Promise<Pool> {
    const pool = await createDatabase(t, server)
    await pool.query(postgresSchema())
    await pool.query(`
      CREATE TABLE orders (id int PRIMARY KEY, status text UNIQUE DEFERRABLE INITIALLY DEFERRED);
      INSERT INTO orders VALUES (1, 'new'), (2, 'invalid')`)
    return pool
  }

  /** Checks that a follower receives only an update that has matched a row and has committed. */
  async function checkUpdates (
    t: Test, enginePool: Pool, setStatus: (id: number, status: string) => Promise<unknown>
  ): Promise<void> {
    const node = await startPostgresRooms(t, enginePool, {}, (app) => {
      app.get('/orders', {
        schema: { websocket: { send: typed<object>() } },
        websocketHandler: { init: async (_request, ws) => ws.push(await ws.follow(withPg.orders)) }
      })
    })
    const client = await connect(t, node.url('/orders'))
    await client.next()
    await t.rejects(setStatus(1, 'invalid'), /duplicate key/)
    await setStatus(404, 'paid')
    await setStatus(1, 'paid')
    t.hasStrict(await client.nextJson(), { event: 'order', id: 1, status: 'paid' })
  }

  await t.test('broadcasts in a transaction of pg', async (t) => {
    const pool = await createOrders(t)
    await checkUpdates(t, pool, (id, status) => withPg.setStatus(pool, id, status))
  })

  await t.test('broadcasts in the transaction that the page shows', async (t) => {
    const pool = await createOrders(t)
    await checkUpdates(t, pool, async (id, status) => {
      const scope = { pool, id, status, encodeBroadcast, orders: withPg.orders }
      await runBlock('deployment/postgresql', 'ROLLBACK', scope)
    })
  })

  await t.test('broadcasts in a transaction of Kysely', async (t) => {
    const pool = await createOrders(t)
    const db = new Kysely({ dialect: new PostgresDialect({ pool }) })
    await checkUpdates(t, pool, (id, status) => withKysely.setStatus(db, id, status))
  })

  await t.test('broadcasts from a trigger, with only the documented grants', async (t) => {
    const owner = await createOrders(t)
    await owner.query(`
      CREATE ROLE app_engine LOGIN; CREATE ROLE app_writer LOGIN;
      GRANT SELECT, UPDATE ON orders TO app_writer`)
    await owner.query(sqlBlockWith('CREATE TRIGGER'))
    await owner.query(sqlBlockWith('GRANT USAGE'))
    const poolOf = (user: string): Pool =>
      createPool(t, server.port, { database: owner.options.database, user })
    const writer = poolOf('app_writer')
    await checkUpdates(t, poolOf('app_engine'), (id, status) =>
      writer.query('UPDATE orders SET status = $1 WHERE id = $2', [status, id]))
  })
})

function sqlBlockWith (text: string): string {
  const blocks = readPage('docs/deployment/postgresql.md').match(/(?<=^```sql\n)[^]*?(?=^```)/gm)
  const block = blocks?.find((each) => each.includes(text))
  if (block === undefined) throw new Error(`the guide has no SQL block with ${text}`)
  return block
}
