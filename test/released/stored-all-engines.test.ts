import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient } from 'redis'
import t from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { createFolder, REDIS, startBroker } from '../helpers/brokers.ts'
import { startPostgres } from '../helpers/brokers/postgres.ts'
import { connectAdmin } from '../helpers/brokers/redis-clients.ts'
import { DATABASES } from '../helpers/brokers/sqlite.ts'
import { skipWithout } from '../helpers/browser.ts'
import storedBy050 from './stored/0.5.0/clients.json' with { type: 'json' }
import { TOPICS, WEEK_MS } from './stored/0.5.0/topics.ts'
import storedBy122 from './stored/1.2.2/clients.json' with { type: 'json' }
import storedBy200 from './stored/2.0.0/clients.json' with { type: 'json' }
import storedBy300 from './stored/3.0.0/clients.json' with { type: 'json' }
import storedBy400 from './stored/4.0.0/clients.json' with { type: 'json' }
import { checkPostgres, checkStore } from './stored-checks.ts'
import { agePostgres, ageRedis, ageSqliteFile, shiftRedisTimes } from './stored-helpers.ts'

// Each of these folders of stored/ has the topics of stored/0.5.0/topics.ts in a SQLite file, in
// PostgreSQL, and twice in one Redis.
const FIXTURES = {
  '0.5.0': storedBy050,
  '1.2.2': storedBy122,
  '2.0.0': storedBy200,
  '3.0.0': storedBy300,
  '4.0.0': storedBy400
}
const REDIS_OPTIONS = { redis: {}, sharded: { prefix: 'präfix:', sharded: true } }

for (const [version, stored] of Object.entries(FIXTURES)) {
  const fixture = (name: string): string => join(import.meta.dirname, 'stored', version, name)

  void t.test(`the SQLite file of ${version}`, async (t) => {
    for (const [name, Database] of DATABASES) {
      await t.test(name, async (t) => {
        const folder = createFolder(t)
        await copyFile(fixture('log.db'), join(folder, 'log.db'))
        ageSqliteFile(Database, join(folder, 'log.db'), stored.savedAt)
        const createEngine = () => localEngine(folder, { Database })
        await checkStore(t, createEngine, TOPICS, stored.positions.sqlite)
      })
    }
  })

  void t.test(`the Redis of ${version}`, { skip: skipWithout('redis-server') }, async (t) => {
    const { port } = await startBroker(t, REDIS, (folder) =>
      copyFile(fixture('dump.rdb'), join(folder, 'dump.rdb')))
    const admin = await connectAdmin(t, port)
    const keys = await admin.ask<string[]>('KEYS', '*')
    const ageMs = Date.now() - stored.savedAt
    await ageRedis(admin, Object.fromEntries(keys.map((key) => [key, WEEK_MS])), ageMs)
    for (const store of ['redis', 'sharded'] as const) {
      const createEngine = () =>
        redisEngine(createClient({ url: `redis://127.0.0.1:${port}` }), REDIS_OPTIONS[store])
      const positions = stored.positions[store].map((positions) =>
        positions.map((position) => shiftRedisTimes(position, ageMs)))
      await t.test(store, (t) => checkStore(t, createEngine, TOPICS, positions))
    }
  })

  void t.test(`the PostgreSQL schema of ${version}`, {
    skip: skipWithout('postgres')
  }, async (t) => {
    const postgres = await startPostgres(t)
    await postgres.run('psql', '-Xq', '--set=ON_ERROR_STOP=1', `--file=${fixture('dump.sql')}`)
    await agePostgres(postgres, stored.savedAt)
    await checkPostgres(t, postgres, TOPICS, stored.positions.postgres, stored.encoded)
  })
}
