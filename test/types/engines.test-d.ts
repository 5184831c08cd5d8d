// The engines declare structural types of their own for clients. The types of each client package
// must be assignable to them.
import type { NatsConnection } from '@nats-io/transport-node'
import { Cluster, Redis } from 'ioredis'
import { Client, Pool } from 'pg'
import { createClient, createCluster, createSentinel } from 'redis'
import { topic, type Engine } from '../../src/index.ts'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { encodeBroadcast, postgresEngine } from '../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'

redisEngine(createClient()) satisfies Engine
redisEngine(createClient({ RESP: 2 }), { sharded: true })
redisEngine(createClient({ RESP: 3, disableOfflineQueue: true }), { prefix: 'app:' })
redisEngine(createClient({ RESP: 3, clientSideCache: { ttl: 0 } }))
redisEngine(new Redis())
redisEngine(new Redis('redis://localhost', { keyPrefix: 'x' }), {})
natsEngine({} as NatsConnection) satisfies Engine
natsEngine({} as NatsConnection, { prefix: 'app' })
new MemoryNetwork().createEngine() satisfies Engine

redisEngine(createCluster({ rootNodes: [] }))
redisEngine(createSentinel({ name: 'main', sentinelRootNodes: [] }))
redisEngine(new Cluster([]))
// @ts-expect-error -- a promise of a client
redisEngine(createClient().connect())
// @ts-expect-error -- an address
redisEngine('redis://localhost')
// @ts-expect-error -- no such option
redisEngine(new Redis(), { shards: true })
// @ts-expect-error -- an option of another engine
natsEngine({} as NatsConnection, { sharded: true })
// @ts-expect-error -- a client of another broker
natsEngine(new Redis())

postgresEngine(new Pool(), { schema: 'app', pollMs: 10 }) satisfies Engine
// @ts-expect-error -- one connection instead of a pool
postgresEngine(new Client())

// A custom engine needs no log.
export class Bus implements Engine {
  readonly name = 'bus'
  readonly maxPayloadBytes = 1000
  readonly details = { host: 'bus.local' }
  async start (): Promise<void> {}
  async subscribe (): Promise<void> {}
  async unsubscribe (): Promise<void> {}
  async publish (): Promise<void> {}
  async stop (): Promise<void> {}
}

const orders = topic<{ Message: { id: number } }>('orders', { keep: { messages: 10, ms: 1_000 } })
encodeBroadcast(orders, { id: 1 }, { id: ['order', 1] }) satisfies string
// @ts-expect-error -- not a message of this topic
encodeBroadcast(orders, { id: '1' })
// @ts-expect-error -- a plain topic has no history
encodeBroadcast(topic<{ Message: { id: number } }>('orders'), { id: 1 })
