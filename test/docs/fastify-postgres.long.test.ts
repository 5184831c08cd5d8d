// Runs the error listeners of the page "PostgreSQL" on the pool of @fastify/postgres.
import fastifyPostgres from '@fastify/postgres'
import t from 'tap'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import websock from '../../src/index.ts'
import { findCodeBlock } from '../example/helpers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startPostgres } from '../helpers/postgres.ts'
import { buildApp } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { runCode } from './run-block.ts'

const LISTENERS = findCodeBlock('docs/deployment/postgresql.md', "pool.on('error'")
  .replace(/^(const pool|await app).*/gm, '')
const skip = skipWithout('postgres')

void t.test('an app with the listeners on app.pg.pool survives a restart', { skip }, async (t) => {
  const postgres = await startPostgres(t)
  const { app, logs } = buildApp(t)
  await app.register(fastifyPostgres, { connectionString: postgres.url })
  t.equal(app.pg.pool.listenerCount('error'), 0, 'the plugin adds no listener')
  await runCode(LISTENERS, { app, pool: app.pg.pool })
  await app.register(websock, { engine: postgresEngine(app.pg) })
  await app.ready()
  await until(() => app.websock.ready())
  const checkedOut = await app.pg.connect()
  t.teardown(() => checkedOut.release(true))
  await app.pg.query('SELECT 1')

  await postgres.stop()
  await until(() => logs.some(({ msg }) => msg === 'an idle PostgreSQL connection failed'))
  await until(() => !app.websock.ready())
  await postgres.start()
  await until(() => app.websock.ready())
  t.strictSame((await app.pg.query('SELECT 1 AS one')).rows, [{ one: 1 }])
})
