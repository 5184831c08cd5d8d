import t, { type Test } from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { engineConformance, type EngineCase } from '../../src/testing/engines/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { forkEngines, redisHarness, runConformance } from '../helpers/engines.ts'
import { connectAdmin, REDIS_CLIENTS } from '../helpers/redis-clients.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { snapshotRedis } from './logs.ts'

const skip = skipWithout('redis-server')

/** Each client runs in one mode, and so each library in both. The campaigns run all pairs. */
const SHARDED_CLIENTS = ['redis 5', 'ioredis 6']

/** This case has a time limit, so it must not run beside cases that block the process. */
const isTimed = ({ name }: EngineCase): boolean => name.includes('calls down within 10 s')

void t.test('redisEngine conforms', async (t) => {
  testClients(t, engineConformance.filter((each) => !isTimed(each)))
})

void t.test('redisEngine detects a frozen broker in time', async (t) => {
  const cases = engineConformance.filter(isTimed)
  t.equal(cases.length, 1)
  testClients(t, cases)
})

function testClients (t: Test, cases: readonly EngineCase[]): void {
  // Each test has its own broker, and mostly waits.
  t.jobs = 4
  for (const { name, create } of REDIS_CLIENTS) {
    for (const sharded of CAMPAIGN ? [false, true] : [SHARDED_CLIENTS.includes(name)]) {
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
        }, cases)
      })
    }
  }
}
