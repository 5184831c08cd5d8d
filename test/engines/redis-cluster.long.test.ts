import t from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { createRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startEngine } from '../helpers/engines.ts'
import { testClusterFailOver, testSentinelFailOver } from '../helpers/fail-over.ts'
import { CLUSTER_CLIENTS, NEWEST, SENTINEL_CLIENTS } from '../helpers/redis-topologies.ts'

// Each test has its own brokers, and mostly waits.
t.jobs = 3

testClusterFailOver(t, NEWEST)
testSentinelFailOver(t, NEWEST)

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
