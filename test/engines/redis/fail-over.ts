import { setTimeout as later } from 'node:timers/promises'
import type { Test } from 'tap'
import { redisEngine, type RedisEngineOptions } from '../../../src/engines/redis-engine.ts'
import { assertInOrder, type EngineNode } from '../../../src/testing/engines/node.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { startRedisCluster, startSentinels } from '../../helpers/brokers/redis-cluster.ts'
import { CLUSTER_CLIENTS, SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import type { Teardown } from '../../helpers/server.ts'

const TOPICS = Array.from({ length: 12 }, (_, n) => `topic ${n}`)
const PERIOD_MS = 20
const options = { skip: skipWithout('redis-server'), timeout: 280_000 }

/** Tests failover in a Redis Cluster. */
export function testClusterFailOver (t: Test): void {
  void t.test('publications survive a Redis Cluster failover', { ...options }, async (t) => {
    const cluster = await startRedisCluster(t)
    for (const [name, create] of Object.entries(CLUSTER_CLIENTS)) {
      for (const sharded of [false, true]) {
        await t.test(`${name}, ${sharded ? 'sharded' : 'plain'}`, async (t) => {
          const nodes = await publishThrough(t, create(cluster.ports), { sharded }, async () => {
            const dead = await cluster.failOver()
            await dead.start()
            await cluster.untilUp()
          })
          // In plain mode an engine may be connected to another master.
          if (sharded) t.ok(nodes.every(({ turns }) => turns.includes('down')), 'down meanwhile')
        })
      }
    }
  })
}

export function testSentinelFailOver (t: Test): void {
  void t.test('publications survive a Redis Sentinel failover', { ...options }, async (t) => {
    for (const [name, create] of Object.entries(SENTINEL_CLIENTS)) {
      await t.test(name, async (t) => {
        const sentinels = await startSentinels(t)
        const nodes = await publishThrough(t, create([sentinels.sentinel.port]), {}, () =>
          sentinels.failOver())
        t.ok(nodes.every(({ turns }) => turns.includes('down')), 'down meanwhile')
      })
    }
  })
}

/**
 * Publishes during the fault `happen`. Publications must arrive in order, and those after the fault
 * exactly once.
 */
async function publishThrough (
  t: Teardown,
  client: Parameters<typeof redisEngine>[0],
  options: RedisEngineOptions,
  happen: () => Promise<unknown>
): Promise<EngineNode[]> {
  const publisher = await startEngine(t, redisEngine(client, options))
  const subscriber = await startEngine(t, redisEngine(client, options))
  await subscribeAll(subscriber)
  let next = 0
  const publish = (): Array<Promise<void>> => {
    const n = next++
    return TOPICS.map((topic) => publisher.publish(topic, 0, n))
  }
  const hasArrived = (n: number): boolean =>
    TOPICS.every((topic) => subscriber.numbersOf(0, topic).includes(n))

  const over = new AbortController()
  const happened = happen().finally(() => over.abort())
  while (!over.signal.aborted) {
    await Promise.race([Promise.allSettled(publish()), later(1_000)])
    await later(PERIOD_MS)
  }
  await happened
  // The failover may still be in progress, and the engines may go down again. Retry until a
  // complete round has arrived.
  do {
    await subscribeAll(subscriber)
    await publisher.isUp()
    await Promise.allSettled(publish())
    const arrived = subscriber.until(() => hasArrived(next - 1), 'a round').catch(() => {})
    await Promise.race([arrived, later(2_000)])
  } while (!hasArrived(next - 1))

  const firstAfter = next
  for (let n = 0; n < 50; n++) await Promise.all(publish())
  await subscriber.until(() => hasArrived(next - 1), 'the last publications')
  for (const topic of TOPICS) assertInOrder(subscriber.numbersOf(0, topic), firstAfter, next)
  return [publisher, subscriber]
}

async function subscribeAll (node: EngineNode): Promise<void> {
  for (let isDone = false; !isDone;) {
    await node.isUp()
    isDone = await node.subscribe(...TOPICS).then(() => true, () => later(100, false))
  }
}
