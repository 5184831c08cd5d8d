// The `log` of every engine is an `EngineLog`.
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

// @ts-expect-error -- a logger is not a message log
export const withLogger: Engine = { ...engine, log: console }
