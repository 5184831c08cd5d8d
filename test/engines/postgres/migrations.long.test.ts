import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { begin } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'

const MAKE_OUTDATED = `
  CREATE OR REPLACE FUNCTION websock.schema_version(OUT format int, OUT revision int)
  LANGUAGE sql AS 'SELECT 1, 0'`

void t.test('the schema has no question mark, which Knex would replace', async (t) => {
  t.notMatch(postgresSchema(), /\?/)
})

void t.test('migrations', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)
  await server.query('CREATE ROLE "App Engine" LOGIN; CREATE ROLE writer')

  /** An up-to-date database, with pools for its owner and for the role of the engine. */
  async function migrate (t: Test): Promise<{ owner: Pool, engine: Pool }> {
    const owner = await createDatabase(t, server)
    await owner.query(`${postgresSchema()}
      GRANT USAGE ON SCHEMA websock TO "App Engine", writer;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA websock TO "App Engine";
      GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA websock TO "App Engine";
      GRANT EXECUTE ON FUNCTION websock.broadcast(text) TO writer`)
    const { database } = owner.options
    return { owner, engine: createPool(t, server.port, { database, user: 'App Engine' }) }
  }

  await t.test('takes no lock if the schema is up to date', async (t) => {
    const { owner, engine } = await migrate(t)
    const migration = await begin(t, owner)
    await migration.query(postgresSchema())
    const { rows } = await migration.query(`
      SELECT locktype, mode FROM pg_locks
      WHERE pid = pg_backend_pid() AND locktype <> 'virtualxid' AND mode <> 'AccessShareLock'`)
    t.strictSame(rows, [])
    t.strictSame((await startEngine(t, postgresEngine(engine))).warnings, [])
  })

  await t.test('connects with the old functions while an upgrade is uncommitted', async (t) => {
    const { owner, engine } = await migrate(t)
    await owner.query(MAKE_OUTDATED)
    await (await begin(t, owner)).query(postgresSchema())
    const { turns, warnings } = await startEngine(t, postgresEngine(engine))
    t.strictSame(turns, ['up'])
    t.match(warnings, [{ message: /outdated, and another transaction is replacing them/ }])
  })

  await t.test('grants an added function to the roles of engines, and to no other', async (t) => {
    const { owner, engine } = await migrate(t)
    await owner.query(`${MAKE_OUTDATED};
      DROP FUNCTION websock.sweep();
      GRANT EXECUTE ON FUNCTION websock.relay() TO PUBLIC`)

    await owner.query(postgresSchema())

    const roles = ['App Engine', 'writer', 'public']
    t.strictSame(await mayExecute(owner, roles, 'websock.sweep()'), [true, false, false])
    t.strictSame((await startEngine(t, postgresEngine(engine))).turns, ['up'])
  })

  await t.test('keeps a grant that the operator has given to PUBLIC', async (t) => {
    const { owner } = await migrate(t)
    await owner.query(`${MAKE_OUTDATED};
      GRANT EXECUTE ON FUNCTION websock.broadcast(text) TO PUBLIC`)
    await owner.query(postgresSchema())
    t.strictSame(await mayExecute(owner, ['public'], 'websock.broadcast(text)'), [true])
  })

  await t.test('needs no privilege for a function of a later revision', async (t) => {
    const { owner, engine } = await migrate(t)
    await owner.query(`
      CREATE FUNCTION websock.later() RETURNS int LANGUAGE sql AS 'SELECT 1';
      REVOKE ALL ON FUNCTION websock.later() FROM PUBLIC`)
    t.strictSame((await startEngine(t, postgresEngine(engine))).turns, ['up'])
  })
})

async function mayExecute (pool: Pool, roles: string[], signature: string): Promise<boolean[]> {
  const { rows } = await pool.query(
    "SELECT has_function_privilege(role, $2, 'EXECUTE') AS may FROM unnest($1::text[]) AS role",
    [roles, signature]
  )
  return rows.map(({ may }) => may)
}
