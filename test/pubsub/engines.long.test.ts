import { createClient, createCluster } from 'redis'
import t from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { createFolder, startNats, startRedis } from '../helpers/brokers.ts'
import { openNats } from '../helpers/brokers/engines.ts'
import { Database, skipWithoutLocal } from '../helpers/brokers/local-nodes.ts'
import { createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { startRedisCluster } from '../helpers/brokers/redis-cluster.ts'
import { skipWithout } from '../helpers/browser.ts'
import type { CreateEngine } from '../helpers/pubsub/two-nodes.ts'
import type { Teardown } from '../helpers/server.ts'
import { testSmallerKeep } from './history/smaller-keep.ts'
import { testEndings } from './revocations/two-nodes.ts'

interface Broker {
  readonly skip: string | boolean
  readonly hasLog: boolean
  start (t: Teardown): Promise<CreateEngine>
}

const BROKERS: Readonly<Record<string, Broker>> = {
  Redis: {
    skip: skipWithout('redis-server'),
    hasLog: true,
    async start (t) {
      const { port } = await startRedis(t)
      return () => redisEngine(createClient({ socket: { port } }))
    }
  },
  'Redis Cluster': {
    skip: skipWithout('redis-server'),
    hasLog: true,
    async start (t) {
      const { ports } = await startRedisCluster(t)
      const rootNodes = ports.map((port) => ({ socket: { host: '127.0.0.1', port } }))
      return () => redisEngine(createCluster({ rootNodes }))
    }
  },
  PostgreSQL: {
    skip: skipWithout('postgres'),
    hasLog: true,
    async start (t) {
      const pool = createPool(t, (await startPostgres(t)).port)
      return () => postgresEngine(pool)
    }
  },
  NATS: {
    skip: skipWithout('nats-server'),
    hasLog: false,
    async start (t) {
      const { port } = await startNats(t)
      return async () => natsEngine(await openNats(t, port))
    }
  },
  'the local engine': {
    skip: skipWithoutLocal,
    hasLog: false,
    async start (t) {
      const folder = createFolder(t)
      return () => localEngine(folder)
    }
  },
  'the local engine with SQLite': {
    skip: skipWithoutLocal,
    hasLog: true,
    async start (t) {
      const folder = createFolder(t)
      return () => localEngine(folder, { Database })
    }
  }
}

// Each test has its own broker.
t.jobs = 2

for (const [name, { skip, hasLog, start }] of Object.entries(BROKERS)) {
  void t.test(name, { skip }, async (t) => {
    const createEngine = await start(t)
    await t.test('revoke and endJoins', (t) => testEndings(t, createEngine))
    if (!hasLog) return
    await t.test('a reader with a smaller keep', (t) => testSmallerKeep(t, createEngine))
  })
}
