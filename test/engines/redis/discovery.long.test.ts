// The clients have no timeouts or other settings beyond their addresses and passwords.
import { Cluster, Redis } from 'ioredis'
import { createCluster, createSentinel } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { EngineNode } from '../../../src/testing/engines/node.ts'
import { startRedis, type Broker } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { startRedisCluster } from '../../helpers/brokers/redis-cluster.ts'
import { addressOf, startSentinel } from '../../helpers/brokers/redis-sentinel.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'

type Client = Parameters<typeof redisEngine>[0]
type Address = ReturnType<typeof addressOf>

const skip = skipWithout('redis-server')
const lazyConnect = true
const password = 'secret'
// Each test has its own servers, and mostly waits.
t.jobs = 3

const SENTINEL_CLIENTS: Record<string, (sentinels: Address[]) => Client> = {
  'redis 6': (sentinelRootNodes) =>
    createSentinel({ name: 'main', sentinelRootNodes, sentinelClientOptions: { password } }),
  'ioredis 6': (sentinels) =>
    new Redis({ name: 'main', sentinels, sentinelPassword: password, lazyConnect })
}

const CLUSTER_CLIENTS: Record<string, (nodes: Address[]) => Client> = {
  'redis 6': (nodes) =>
    createCluster({ rootNodes: nodes.map((socket) => ({ socket })), defaults: { password } }),
  'ioredis 6': (nodes) => new Cluster(nodes, { redisOptions: { password }, lazyConnect })
}

for (const [name, create] of Object.entries(SENTINEL_CLIENTS)) {
  void t.test(`${name} skips a frozen sentinel`, { skip }, async (t) => {
    const redis = await startRedis(t)
    const sentinels = [await startProtected(t, redis), await startProtected(t, redis)]
    await sentinels[0]!.freeze()
    const node = await startEngine(t, redisEngine(create(sentinels.map(addressOf))))
    await assertDelivers(t, node, name)
    t.strictSame(node.turns, ['up'], 'in the first attempt')
  })

  void t.test(`${name} skips a sentinel that names a replica`, { skip }, async (t) => {
    const redis = await startRedis(t)
    const replica = await startRedis(t)
    await (await connectAdmin(t, replica.port)).ask('REPLICAOF', '127.0.0.1', `${redis.port}`)
    const sentinels = [await startProtected(t, replica), await startProtected(t, redis)]
    const node = await startEngine(t, redisEngine(create(sentinels.map(addressOf))))
    await assertDelivers(t, node, name)
  })
}

for (const state of ['unavailable', 'unresponsive']) {
  void t.test(`the engine finds a cluster whose listed node is ${state}`, { skip }, async (t) => {
    const cluster = await startRedisCluster(t)
    await cluster.ask('CONFIG', 'SET', 'masterauth', password, 'requirepass', password)
    const proxy = await startProxy(t, cluster.ports[0]!)
    const listed = [{ host: '127.0.0.1', port: proxy.port }]
    const nodes = await Promise.all(Object.entries(CLUSTER_CLIENTS).map(async ([name, create]) => {
      const node = await startEngine(t, redisEngine(create(listed)))
      await node.subscribe('before')
      return { name, node }
    }))
    if (state === 'unavailable') proxy.stop()
    else proxy.isMute = true
    await cluster.ask('CLIENT', 'KILL', 'TYPE', 'pubsub')
    for (const { name, node } of nodes) {
      await node.isUp(1)
      await assertDelivers(t, node, name)
    }
  })
}

/** Starts a sentinel that requires the password. */
async function startProtected (t: Test, master: Broker): Promise<Broker> {
  const sentinel = await startSentinel(t, master)
  await (await connectAdmin(t, sentinel.port)).ask('ACL', 'SETUSER', 'default', `>${password}`)
  return sentinel
}

async function assertDelivers (t: Test, node: EngineNode, topic: string): Promise<void> {
  await node.subscribe(topic)
  await node.publish(topic, 1)
  await node.receives(1)
  t.strictSame(node.numbers, [1], topic)
}
