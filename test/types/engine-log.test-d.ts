// Programs for 0.3.0 use the `log` of a built-in engine as an `EngineLog`. Programs for 0.4.0 give
// their own engine a logger under that name. Both must compile.
import type { NatsConnection } from '@nats-io/transport-node'
import { createClient } from 'redis'
import { localEngine } from '../../src/engines/local-engine.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { Engine, EngineLog, LogPage } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'

redisEngine(createClient()).log satisfies EngineLog | undefined
export const page: Promise<LogPage> | undefined =
  redisEngine(createClient()).log?.read('k:room', undefined, 10)

// One variable can hold any built-in engine.
let engine = redisEngine(createClient())
engine = natsEngine({} as NatsConnection)
engine = localEngine('chat')
engine = new MemoryNetwork().createEngine()
engine.log satisfies EngineLog | undefined

export const withLogger: Engine = { ...engine, log: console }
