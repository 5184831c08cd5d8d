// The two pools of the page "PostgreSQL" survive a restart of the database.
import fastifyPostgres from '@fastify/postgres'
import type { FastifyInstance } from 'fastify'
import { Pool } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import websock from '../../../src/index.ts'
import { startPostgres } from '../../helpers/brokers/postgres.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { runCode } from '../../helpers/manual/run-block.ts'
import { buildApp } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const LISTENERS = findCodeBlock('docs/deployment/postgresql.md', "pool.on('error'")
  .replace(/^(const pool|await app).*/gm, '')
const skip = skipWithout('postgres')

void t.test('a pool with the printed listeners survives a restart', { skip }, async (t) => {
  const postgres = await startPostgres(t)
  const { app, logs } = buildApp(t)
  const pool = new Pool({ connectionString: postgres.url })
  app.addHook('onClose', () => pool.end())
  await runCode(LISTENERS, { app, pool })
  await app.register(websock, { engine: postgresEngine(pool) })
  await restart(t, app, pool, postgres)
  t.ok(logs.some(({ msg }) => msg === 'an idle PostgreSQL connection failed'))
})

void t.test('@fastify/postgres survives a restart without them', { skip }, async (t) => {
  const postgres = await startPostgres(t)
  const { app } = buildApp(t)
  await app.register(fastifyPostgres, { connectionString: postgres.url })
  await app.register(websock, { engine: postgresEngine(app.pg) })
  await restart(t, app, app.pg.pool, postgres)
})

/** Restarts the database under one idle and one checked-out client. */
async function restart (
  t: Test, app: FastifyInstance, pool: Pool, postgres: Awaited<ReturnType<typeof startPostgres>>
): Promise<void> {
  await app.ready()
  await until(() => app.websock.ready())
  const checkedOut = await pool.connect()
  t.teardown(() => checkedOut.release(true))
  await pool.query('SELECT 1')

  await postgres.stop()
  await until(() => !app.websock.ready())
  await postgres.start()
  await until(() => app.websock.ready())
  t.strictSame((await pool.query('SELECT 1 AS one')).rows, [{ one: 1 }])
}
