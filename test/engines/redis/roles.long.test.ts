import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { engineConformance } from '../../../src/testing/engines/index.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { startRedisPair } from '../../helpers/brokers/redis-pair.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { ROUTED_CLIENTS, startShards } from './shards.ts'

const skip = skipWithout('redis-server')
// Each test has its own brokers, and mostly waits.
t.jobs = 6

for (const { name, create } of REDIS_CLIENTS) {
  void t.test(`${name}: the engine leaves a replaced master`, { skip }, async (t) => {
    const pair = await startRedisPair(t)
    const client = create(pair.port, { pingInterval: 100 })
    const harness = {
      createEngine: () => redisEngine(client),
      promoteOther: () => pair.promoteOther(),
      demoteFormer: () => pair.demoteFormer(),
      refuseForAMoment: () => pair.refuseForAMoment()
    }
    const cases = engineConformance.filter(({ needs = [] }) =>
      needs.some((need) => need === 'promoteOther' || need === 'refuseForAMoment'))
    t.equal(cases.length, 3)
    for (const { name, run } of cases) await t.test(name, () => run(harness))
  })

  void t.test(`${name}: without INFO, a failover is still detected`, { skip }, async (t) => {
    const pair = await startRedisPair(t)
    await pair.ask('ACL', 'SETUSER', 'default', '-info')
    const node = await startEngine(t, redisEngine(create(pair.port)))
    // The helpers of this test need INFO.
    await pair.ask('ACL', 'SETUSER', 'default', '+info')
    await pair.promoteOther()
    await pair.demoteFormer()
    await node.isUp(1)
    t.match(node.reasons, [{ message: /is a replica/ }])
    t.match(node.warnings, [{ message: /^NOPERM .* 'info/ }])
  })

  void t.test(`${name}: a maintenance notification is ignored`, { skip }, async (t) => {
    const pair = await startRedisPair(t)
    const node = await startEngine(t, redisEngine(create(pair.port, { resp: 3 })))
    await node.subscribe('topic')
    // What Redis Cloud sends to clients that ask for it. ioredis would disconnect.
    if (name.startsWith('redis')) {
      pair.proxy.send(`>4\r\n$6\r\nMOVING\r\n:1\r\n:0\r\n$15\r\n127.0.0.1:${pair.port}\r\n`)
    }
    await node.publish('topic', 1)
    await node.receives(1)
  })
}

/** One way. A connection's first probe, which has two commands, then lasts beyond a tick. */
const DELAYS_MS = [200, 300]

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
