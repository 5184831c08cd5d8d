import { createClient } from 'redis'
import t from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { createFolder, startNats, startRedis } from '../helpers/brokers.ts'
import { openNats } from '../helpers/brokers/engines.ts'
import { skipWithout } from '../helpers/browser.ts'
import { testTwoNodes, type CreateEngine } from '../helpers/pubsub/two-nodes.ts'
import type { Teardown } from '../helpers/server.ts'

/** For each broker: the program that it needs, and a function that starts it. */
const BROKERS: Record<
  string, readonly [program: string, start: (t: Teardown) => Promise<CreateEngine>]
> = {
  local: ['node', async (t) => {
    const folder = createFolder(t)
    return () => localEngine(folder)
  }],
  redis: ['redis-server', async (t) => {
    const { port } = await startRedis(t)
    // With this timeout, the client discards commands that it cannot write immediately.
    return () => redisEngine(createClient({ socket: { port }, commandOptions: { timeout: 1 } }))
  }],
  nats: ['nats-server', async (t) => {
    const { port } = await startNats(t)
    return async () => natsEngine(await openNats(t, port))
  }]
}

for (const [broker, [program, start]] of Object.entries(BROKERS)) {
  void t.test(`two nodes over ${broker}`, { skip: skipWithout(program) }, async (t) => {
    await testTwoNodes(t, await start(t))
  })
}
