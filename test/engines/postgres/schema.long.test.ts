import { createHash } from 'node:crypto'
import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { broadcastInSql, startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { readNumbers, join } from '../../helpers/pubsub/kept-rooms.ts'

const GRANT_TO_ENGINE = `
  GRANT USAGE ON SCHEMA websock TO restricted;
  GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA websock TO restricted;
  GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA websock TO restricted`

void t.test('schema management', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)
  await server.query('CREATE ROLE restricted LOGIN')

  /** A database that a migration has prepared, with pools for its owner and for another role. */
  async function migrate (t: Test): Promise<{ owner: Pool, restricted: Pool }> {
    const owner = await createDatabase(t, server)
    await owner.query(postgresSchema())
    const { database } = owner.options
    return { owner, restricted: createPool(t, server.port, { database, user: 'restricted' }) }
  }

  await t.test('installs itself when several nodes start together', async (t) => {
    const pool = await createDatabase(t, server)
    const nodes = await Promise.all([1, 2, 3, 4].map(() => startEngine(t, postgresEngine(pool))))
    t.strictSame(nodes.map(({ turns }) => turns), [['up'], ['up'], ['up'], ['up']])
  })

  await t.test('separates apps by schema, also one that is named like a keyword', async (t) => {
    const pool = await createDatabase(t, server)
    const one = await startEngine(t, postgresEngine(pool))
    const other = await startEngine(t, postgresEngine(pool, { schema: 'user' }))
    await other.subscribe('topic')
    await one.publish('topic', 1)
    await other.publish('topic', 2)
    await other.receives(1)
    t.strictSame(other.numbers, [2])
  })

  await t.test('fixes the search_path of every function, and grants none to PUBLIC', async (t) => {
    const { owner } = await migrate(t)
    const { rows } = await owner.query(`
      SELECT DISTINCT proconfig, has_function_privilege('public', oid, 'EXECUTE') AS is_public
      FROM pg_proc WHERE pronamespace = 'websock'::regnamespace`)
    t.strictSame(rows, [{ proconfig: ['search_path=pg_catalog, pg_temp'], is_public: false }])
  })

  await t.test('calls no function of the application that shadows a built-in one', async (t) => {
    const pool = await createDatabase(t, server)
    await pool.query(`CREATE FUNCTION public.unnest(uuid[]) RETURNS SETOF uuid
      LANGUAGE sql AS 'SELECT gen_random_uuid()'`)
    const node = await startPostgresRooms(t, pool)
    await node.emit('a', 1)
    t.strictSame(await readNumbers(await join(t, node, '/rooms/a?last=1'), 1), [1])
  })

  await t.test('upgrades older functions, and keeps the history and the grants', async (t) => {
    const { owner, restricted } = await migrate(t)
    await owner.query(GRANT_TO_ENGINE)
    const before = await startPostgresRooms(t, restricted)
    const [position] = await before.emit('a', 1, 2)
    await before.app.close()
    await setVersion(owner, { format: 1, revision: 0 })
    await owner.query(`CREATE OR REPLACE FUNCTION websock.broadcast(encoded text) RETURNS boolean
      LANGUAGE sql AS 'SELECT false'`)

    const after = await startPostgresRooms(t, owner)

    await broadcastInSql(restricted, 3)
    t.strictSame(await readNumbers(await join(t, after, `/rooms/a?since=${position}`), 2), [2, 3])
    t.strictSame(await readVersion(owner), { format: 1, revision: 2 })
  })

  await t.test('warns and works if its role may not upgrade the functions', async (t) => {
    const { owner, restricted } = await migrate(t)
    await owner.query(GRANT_TO_ENGINE)
    await setVersion(owner, { format: 1, revision: 0 })
    const { warnings } = await startEngine(t, postgresEngine(restricted))
    t.match(warnings, [{ message: /outdated.*run postgresSchema\(\) as their owner/ }])
  })

  await t.test('does not downgrade newer functions', async (t) => {
    const { owner } = await migrate(t)
    await setVersion(owner, { format: 1, revision: 99 })
    await startEngine(t, postgresEngine(owner))
    t.strictSame(await readVersion(owner), { format: 1, revision: 99 })
  })

  await t.test('refuses a newer format, and leaves it untouched', async (t) => {
    const { owner } = await migrate(t)
    await setVersion(owner, { format: 2, revision: 0 })
    const message = /"websock" has format 2.*supports format 1: upgrade fastify-websock/
    const { reasons } = await startEngine(t, postgresEngine(owner), 'down')
    t.match(reasons, [{ message }])
    await t.rejects(owner.query(postgresSchema()), { message })
    t.strictSame(await readVersion(owner), { format: 2, revision: 0 })
    t.equal((await owner.query('SELECT FROM websock.engine')).rowCount, 0)
  })

  await t.test('refuses a schema that contains tables of the application', async (t) => {
    const pool = await createDatabase(t, server)
    await pool.query('CREATE TABLE orders ()')
    const { reasons } = await startEngine(t, postgresEngine(pool, { schema: 'public' }), 'down')
    t.match(reasons, [{ message: /contains other tables or functions: give fastify-websock its/ }])
  })

  await t.test('installs into an empty schema that its role owns', async (t) => {
    const owner = await createDatabase(t, server)
    await owner.query('CREATE SCHEMA websock AUTHORIZATION restricted')
    const { database } = owner.options
    const restricted = createPool(t, server.port, { database, user: 'restricted' })
    t.strictSame((await startEngine(t, postgresEngine(restricted))).turns, ['up'])
  })

  for (const [name, revoke, problem] of [
    ['create the schema', 'DROP SCHEMA websock CASCADE', 'database'],
    ['use the schema', 'REVOKE USAGE ON SCHEMA websock FROM restricted', 'schema websock'],
    ['delete from a table', 'REVOKE DELETE ON websock.marks FROM restricted', 'marks'],
    ['call a function', 'REVOKE EXECUTE ON FUNCTION websock.relay FROM restricted', 'relay']
  ] as const) {
    await t.test(`names the grants if its role may not ${name}, and recovers`, async (t) => {
      const { owner, restricted } = await migrate(t)
      await owner.query(`${GRANT_TO_ENGINE}; ${revoke}`)
      const node = await startEngine(t, postgresEngine(restricted), 'down')
      const message = new RegExp(`^permission denied for ${problem}.*USAGE ON SCHEMA "websock"`)
      t.match(node.reasons, [{ message }])
      await owner.query(postgresSchema() + GRANT_TO_ENGINE)
      await node.isUp()
    })
  }

  await t.test('lets a writer broadcast without access to the tables', async (t) => {
    const { owner, restricted } = await migrate(t)
    const client = await join(t, await startPostgresRooms(t, owner), '/rooms/a')
    await owner.query('GRANT USAGE ON SCHEMA websock TO restricted')
    await t.rejects(broadcastInSql(restricted, 1), /permission denied for function broadcast/)
    await owner.query('GRANT EXECUTE ON FUNCTION websock.broadcast(text) TO restricted')
    await broadcastInSql(restricted, 2)
    t.strictSame(await readNumbers(client, 1), [2])
    await t.rejects(restricted.query('TABLE websock.engine'), /permission denied for table/)
  })
})

void t.test('the SQL changes only together with its revision', async (t) => {
  const sql = postgresSchema()
  const hash = createHash('sha256').update(sql).digest('hex').slice(0, 16)
  // Without a new revision, installed databases keep their old functions.
  t.strictSame([/revision (\d+)/.exec(sql)?.[1], hash], ['2', '4591adcfe1bbe0e9'])
})

interface Version { readonly format: number, readonly revision: number }

async function setVersion (pool: Pool, { format, revision }: Version): Promise<void> {
  await pool.query(`
    CREATE OR REPLACE FUNCTION websock.schema_version(OUT format int, OUT revision int)
    LANGUAGE sql AS 'SELECT ${format}, ${revision}'`)
}

async function readVersion (pool: Pool): Promise<Version> {
  return (await pool.query('SELECT * FROM websock.schema_version()')).rows[0]
}
