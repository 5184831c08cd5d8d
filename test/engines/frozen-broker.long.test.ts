// Runs on a fake clock, and in the campaigns in real time.
import t, { type Test } from 'tap'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { EngineHarness } from '../../src/testing/engines/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { natsHarness, runConformance } from '../helpers/brokers/engines.ts'
import { createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { REDIS_CLIENTS } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { TIMED_CASES, withFakeClock } from './frozen-broker.ts'

// In real time the tests mostly wait. The fake clock is global, so it serves one at a time.
t.jobs = CAMPAIGN ? 4 : 1

for (const { name, create } of REDIS_CLIENTS) {
  for (const sharded of [false, true]) {
    testDetection(`${name}, ${sharded ? 'sharded' : 'plain'}`, 'redis-server', async (t) => {
      const broker = await startRedis(t)
      const client = create(broker.port)
      return {
        createEngine: () => redisEngine(client, { sharded }),
        freezeBroker: () => broker.freeze(),
        thawBroker: () => broker.thaw()
      }
    })
  }
}

testDetection('NATS', 'nats-server', natsHarness)

testDetection('PostgreSQL', 'postgres', async (t) => {
  const server = await startPostgres(t)
  const pool = createPool(t, server.port)
  return {
    createEngine: () => postgresEngine(pool),
    freezeBroker: () => server.freeze(),
    thawBroker: () => server.thaw()
  }
})

function testDetection (
  name: string, program: string, createHarness: (t: Test) => Promise<EngineHarness>
): void {
  const skip = skipWithout(program)
  void t.test(`a frozen broker is detected in time: ${name}`, { skip }, async (t) => {
    t.equal(TIMED_CASES.length, 1)
    const harness = await createHarness(t)
    runConformance(t, CAMPAIGN ? harness : withFakeClock(t, harness), TIMED_CASES)
  })
}
