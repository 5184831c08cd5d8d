import { localEngine } from '../../src/engines/local-engine.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { createFolder, startNats, startRedis } from '../helpers/brokers.ts'
import { openNats } from '../helpers/brokers/engines.ts'
import { Database, skipWithoutLocal } from '../helpers/brokers/local-nodes.ts'
import { REDIS_CLIENTS } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import type { Teardown } from '../helpers/server.ts'

interface Kind {
  readonly name: string
  readonly skip: string | false
  readonly hasLog: boolean
  /** Starts a broker, and returns a factory of engines for it. */
  start (t: Teardown): Promise<() => Engine | Promise<Engine>>
}

/** Engines for tests that apply to all of them. */
export const ENGINE_KINDS: readonly Kind[] = [
  {
    name: 'MemoryNetwork',
    skip: false,
    hasLog: true,
    async start () {
      const network = new MemoryNetwork({ log: true })
      return () => network.createEngine()
    }
  },
  {
    name: 'localEngine',
    skip: skipWithoutLocal,
    hasLog: true,
    async start (t) {
      const folder = createFolder(t)
      return () => localEngine(folder, { Database })
    }
  },
  {
    name: 'natsEngine',
    skip: skipWithout('nats-server'),
    hasLog: false,
    async start (t) {
      const { port } = await startNats(t)
      return async () => natsEngine(await openNats(t, port))
    }
  },
  ...REDIS_CLIENTS.map(({ name, create }): Kind => ({
    name: `redisEngine with ${name}`,
    skip: skipWithout('redis-server'),
    hasLog: true,
    async start (t) {
      const { port } = await startRedis(t)
      return () => redisEngine(create(port))
    }
  }))
]
