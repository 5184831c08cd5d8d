import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { Engine } from '../../../src/index.ts'
import { redisHarness, runConformance } from '../../helpers/brokers/engines.ts'
import { startRedisCluster, startSentinels } from '../../helpers/brokers/redis-cluster.ts'
import { CLUSTER_CLIENTS, SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'

const options = { skip: skipWithout('redis-server'), timeout: 600_000 }

for (const [name, create] of Object.entries(CLUSTER_CLIENTS)) {
  for (const sharded of [false, true]) {
    const title = `redisEngine with ${name} conforms, ${sharded ? 'sharded' : 'plain'}`
    void t.test(title, { ...options }, async (t) => {
      const cluster = await startRedisCluster(t)
      const createEngine = (): Engine => redisEngine(create(cluster.ports), { sharded })
      runConformance(t, redisHarness(cluster, createEngine, (...command) =>
        cluster.ask(...command)))
    })
  }
}

for (const [name, create] of Object.entries(SENTINEL_CLIENTS)) {
  void t.test(`redisEngine with ${name} conforms`, { ...options }, async (t) => {
    const sentinels = await startSentinels(t)
    const createEngine = (): Engine => redisEngine(create([sentinels.sentinel.port]))
    // Sentinels use the same user. When they lose this channel, they report the master as
    // disconnected, and `redis` finds no master.
    runConformance(t, redisHarness(sentinels, createEngine, (...command) =>
      sentinels.ask(t, ...command), '&__sentinel__:hello'))
  })
}
