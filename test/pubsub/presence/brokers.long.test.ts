import { createClient } from 'redis'
import t from 'tap'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import websock from '../../../src/index.ts'
import { PRESENCE } from '../../../src/server/pubsub/broker/envelope.ts'
import { startNats, startRedis } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { startRedisCluster } from '../../helpers/brokers/redis-cluster.ts'
import { CLUSTER_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startPresenceNode, USERS } from '../../helpers/pubsub/presence-node.ts'
import type { CreateEngine } from '../../helpers/pubsub/two-nodes.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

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

void t.test('a snapshot stays direct if a delta precedes the confirmation of a subscription', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { port } = await startRedis(t)
  const createEngine = () => redisEngine(createClient({ socket: { port } }))
  const running = await startPresenceNode(t, websock, createEngine())
  const bystander = await startPresenceNode(t, websock, createEngine())
  running.trackUsers()
  await until(() => bystander.count() === USERS, 'no replication')

  // A broker's client can read a confirmation and the first messages in one chunk. It then
  // delivers those before the promise of the subscription resolves.
  const engine = createEngine()
  const subscribe = engine.subscribe.bind(engine)
  const publish = engine.publish.bind(engine)
  let hasRequested = false
  engine.subscribe = async (topic) => {
    await subscribe(topic)
    if (topic !== PRESENCE) return
    running.websock.track('status', 'ann')
    await until(() => hasRequested, 'no request for a snapshot')
  }
  engine.publish = (topic, payload) => {
    hasRequested ||= Buffer.from(payload).includes('"type":"ask"')
    return publish(topic, payload)
  }
  const added = await startPresenceNode(t, websock, engine)
  await until(() => added.count() === USERS, 'no snapshot')

  // This delta reaches the bystander after any snapshot that went to all nodes.
  added.websock.track('status', 'bob')
  await until(() => bystander.websock.presence('status').length === 2, 'no delta')
  t.ok(added.snapshotParts() >= 2)
  t.equal(bystander.snapshotParts(), 0)
})
