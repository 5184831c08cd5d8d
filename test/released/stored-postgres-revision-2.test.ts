import { join } from 'node:path'
import t, { type Test } from 'tap'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { createPool, startPostgres, type PostgresServer } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import stored from './stored/0.6.0/clients.json' with { type: 'json' }
import { REDUCED, TOPICS } from './stored/0.6.0/topics.ts'
import { checkPostgres, toKeptTopic } from './stored-checks.ts'
import { agePostgres, follow, next, startFollowing } from './stored-helpers.ts'

// stored/0.6.0 has PostgreSQL's format 1, revision 2. Redis and SQLite have the formats of 0.5.0.

const DUMP = join(import.meta.dirname, 'stored/0.6.0/dump.sql')

void t.test('the PostgreSQL schema of 0.6.0', { skip: skipWithout('postgres') }, async (t) => {
  await checkPostgres(t, await restore(t), TOPICS, stored.positions, stored.encoded)
})

void t.test('entries that 0.6.0 has not deleted yet stay hidden', {
  skip: skipWithout('postgres')
}, async (t) => {
  const postgres = await restore(t)
  const positions = stored.positions[TOPICS.indexOf(REDUCED)]!
  const larger = toKeptTopic({ ...REDUCED, keep: { ...REDUCED.keep, messages: 3_000 } })
  const server = await startFollowing(t, postgresEngine(createPool(t, postgres.port)), [larger])

  const client = await follow(t, server, 0, positions[2])

  t.match(await next(client), { event: 'joined', recovered: false })
  for (const n of [8, 9]) {
    t.strictSame(await next(client), { event: 'said', n, position: positions[n] })
  }
})

async function restore (t: Test): Promise<PostgresServer> {
  const postgres = await startPostgres(t)
  await postgres.run('psql', '-Xq', '--set=ON_ERROR_STOP=1', `--file=${DUMP}`)
  await agePostgres(postgres, stored.savedAt)
  return postgres
}
