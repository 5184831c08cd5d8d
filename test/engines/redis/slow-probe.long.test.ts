import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { ROUTED_CLIENTS, startShards } from './shards.ts'

const skip = skipWithout('redis-server')
/** One way. A connection's first probe, which has two commands, then lasts beyond a tick. */
const DELAYS_MS = [200, 300]
// Each test has its own brokers, and mostly waits.
t.jobs = 4

for (const [name, create] of Object.entries(ROUTED_CLIENTS)) {
  void t.test(`${name}: slow first answers leave failover detection on`, { skip }, async (t) => {
    const { source, routeThrough } = await startShards(t)
    const nodes = await Promise.all(DELAYS_MS.map(async (delayMs) => {
      const proxy = await startProxy(t, source.port)
      proxy.delayMs = delayMs
      const client = create(routeThrough(proxy.port))
      const node = await startEngine(t, redisEngine(client, { sharded: true }))
      await node.subscribe('topic')
      await node.subscribe('other')
      t.strictSame([node.turns, node.warnings], [['up'], []], `${delayMs} ms`)
      return node
    }))

    // Only the queries of failover detection can notice this.
    await source.admin.ask('CLUSTER', 'DELSLOTS', '0')
    for (const node of nodes) {
      await node.until(() => node.reasons.length > 0, 'an outage')
      t.match(node.reasons[0], { message: 'The Redis cluster is down' })
    }
  })
}
