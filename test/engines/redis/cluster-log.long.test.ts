import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { slotOf } from '../../../src/engines/redis/slot.ts'
import { logCases } from '../../../src/testing/engines/log-cases.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { KEEP } from '../../helpers/brokers/logs.ts'
import { startRedisCluster } from '../../helpers/brokers/redis-cluster.ts'
import { CLUSTER_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'

void t.test('history in a Redis Cluster', { skip: skipWithout('redis-server') }, async (t) => {
  const cluster = await startRedisCluster(t)
  const addMaster = (): ReturnType<typeof cluster.addMaster> => cluster.addMaster(t)
  const cases = logCases.filter(({ needs = [] }) =>
    !needs.includes('restartBroker') && !needs.includes('snapshotLog'))

  for (const [name, create] of Object.entries(CLUSTER_CLIENTS)) {
    for (const sharded of [false, true]) {
      const variant = `${name}, ${sharded ? 'sharded' : 'plain'}`
      const client = create(cluster.ports)
      const prefix = `${name}${sharded}:`
      const harness = { createEngine: () => redisEngine(client, { sharded, prefix }) }
      for (const { name: title, run } of cases) {
        await t.test(`${variant}: ${title}`, () => run(harness))
      }

      await t.test(`${variant}: appends continue while their slot migrates`, async (t) => {
        const node = await startEngine(t, harness.createEngine())
        const append = (): Promise<string> => node.log.append('k:a', Buffer.from('x'), KEEP)
        const first = await append()
        const ids: string[] = []
        const appendAfterStep = async (): Promise<unknown> => ids.push(await append())
        for (const target of [undefined, await addMaster()]) {
          await cluster.moveSlot(slotOf(`${prefix}k:a`), appendAfterStep, target)
        }
        const { entries } = await node.log.read('k:a', first, 10)
        t.strictSame(entries.map(({ id }) => id).sort(), ids.sort())
        t.equal(ids.length, 10)
        await cluster.untilAsked()
        t.strictSame(node.turns, ['up'], 'a migration is not a failover')
      })
    }
  }
})
