import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { forkEngines, redisHarness, runConformance } from '../../helpers/brokers/engines.ts'
import { snapshotRedis } from '../../helpers/brokers/logs.ts'
import { connectAdmin, REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { UNTIMED_CASES } from '../frozen-broker.ts'

const skip = skipWithout('redis-server')

void t.test('redisEngine conforms', async (t) => {
  // Each test has its own broker, and mostly waits.
  t.jobs = 4
  for (const { name, create } of REDIS_CLIENTS) {
    for (const sharded of [false, true]) {
      const mode = sharded ? 'sharded' : 'plain'
      void t.test(`with ${name}, ${mode}`, { skip }, async (t) => {
        const broker = await startRedis(t)
        const client = create(broker.port)
        runConformance(t, {
          ...redisHarness(broker, () => redisEngine(client, { sharded }), async (...command) =>
            (await connectAdmin(t, broker.port)).ask(...command)),
          hasClear: true,
          hasAges: true,
          snapshotLog: async () => snapshotRedis(await connectAdmin(t, broker.port)),
          engineProcess: forkEngines(t, name, broker.port, mode)
        }, UNTIMED_CASES)
      })
    }
  }
})
