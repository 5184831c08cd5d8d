import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { createRedis } from '../../helpers/brokers.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { startClusterNode } from '../../helpers/brokers/redis-cluster.ts'
import { CLUSTER_CLIENTS, SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { testClusterFailOver, testSentinelFailOver } from './fail-over.ts'

// Each test has its own brokers, and mostly waits.
t.jobs = 3

testClusterFailOver(t)
testSentinelFailOver(t)

void t.test('an unreachable cluster or sentinel reports down with the reason', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { port } = await createRedis(t)
  const clients = Object.entries({ ...CLUSTER_CLIENTS, ...SENTINEL_CLIENTS })
  await Promise.all(clients.map(async ([name, create]) => {
    const node = await startEngine(t, redisEngine(create([port])), 'down')
    t.strictSame(node.turns, ['down'], name)
    t.ok(node.reasons[0], name)
    await node.stop()
  }))
})

void t.test('ioredis retries a failed ready check without waiting for a timeout', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { port, admin } = await startClusterNode(t)
  await admin.ask('CONFIG', 'SET', 'cluster-announce-ip', '127.0.0.1')
  // A slot without a master keeps the cluster down, as in a failover.
  await admin.ask('CLUSTER', 'ADDSLOTSRANGE', '1', '16383')
  const nodes = await Promise.all(Object.entries(CLUSTER_CLIENTS)
    .filter(([name]) => name.startsWith('ioredis'))
    .map(([, create]) => startEngine(t, redisEngine(create([port])), 'down')))
  await admin.ask('CLUSTER', 'ADDSLOTS', '0')
  for (const node of nodes) {
    t.match(node.reasons[0], { message: /^The Redis cluster is not ready/ })
    await node.isUp()
  }
})
