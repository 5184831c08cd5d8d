import { createClient } from 'redis'
import t from 'tap'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import websock from '../../src/index.ts'
import { startNats, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { openNats } from '../helpers/engines.ts'
import { createPool, startPostgres } from '../helpers/postgres.ts'
import { startRedisCluster } from '../helpers/redis-cluster.ts'
import { CLUSTER_CLIENTS } from '../helpers/redis-topologies.ts'
import type { Teardown } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'
import { startPresenceNode, USERS } from './presence-node.ts'
import type { CreateEngine } from './two-nodes.ts'

/** For each broker: the program that it needs, and a function that starts it. */
const BROKERS: Record<
  string, readonly [program: string, start: (t: Teardown) => Promise<CreateEngine>]
> = {
  Redis: ['redis-server', async (t) => {
    const { port } = await startRedis(t)
    return () => redisEngine(createClient({ socket: { port } }))
  }],
  'sharded Redis Cluster': ['redis-server', async (t) => {
    const { ports } = await startRedisCluster(t)
    return () => redisEngine(CLUSTER_CLIENTS['redis 6 cluster']!(ports), { sharded: true })
  }],
  NATS: ['nats-server', async (t) => {
    const { port } = await startNats(t)
    return async () => natsEngine(await openNats(t, port))
  }],
  PostgreSQL: ['postgres', async (t) => {
    const { port } = await startPostgres(t)
    return () => postgresEngine(createPool(t, port))
  }]
}

for (const [broker, [program, start]] of Object.entries(BROKERS)) {
  const title = `over ${broker}, only a starting node receives snapshots`
  void t.test(title, { skip: skipWithout(program) }, async (t) => {
    const createEngine = await start(t)
    const one = await startPresenceNode(t, websock, await createEngine())
    const two = await startPresenceNode(t, websock, await createEngine())
    // The snapshots of their own start must not count as those of the third node's.
    for (const [key, node] of Object.entries({ one, two })) node.websock.track('started', key)
    await until(() => [one, two].every((node) => node.websock.presence('started').length === 2))
    one.trackUsers()
    two.trackUsers()
    await until(() => one.count() === 2 * USERS && two.count() === 2 * USERS, 'no replication')
    const before = [one.snapshotParts(), two.snapshotParts()]

    // Deltas race with the snapshot.
    let change = 0
    const changing = setInterval(() => one.websock.track('status', 'ann', ++change), 5)
    t.teardown(() => clearInterval(changing))
    const added = await startPresenceNode(t, websock, await createEngine())
    await until(() => added.count() === 2 * USERS, 'no snapshots')
    clearInterval(changing)
    await until(() => added.websock.presence('status')[0]?.meta === change, 'the last change')

    t.ok(added.snapshotParts() >= 2)
    t.strictSame([one.snapshotParts(), two.snapshotParts()], before)
  })
}
