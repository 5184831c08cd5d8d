import type { EventEmitter } from 'node:events'
import { Redis as Ioredis } from 'ioredis'
import { Redis as Ioredis5 } from 'ioredis5'
import { createClient } from 'redis'
import { createClient as createClient5 } from 'redis5'
import type { Teardown } from './server.ts'
import { untilAnswered } from './until.ts'

const RECONNECT_MS = 50
const ignore = (): void => {}

export interface ClientOptions {
  readonly resp?: 2 | 3
  readonly keyPrefix?: string
  /** Used by `redis` only. */
  readonly pingInterval?: number
}

const socketTo = (port: number) => ({ host: '127.0.0.1', port, reconnectStrategy: RECONNECT_MS })
const lazy = { lazyConnect: true, retryStrategy: () => RECONNECT_MS }

const createRedis6 = (
  port: number, { resp = 3, keyPrefix = '', pingInterval = 0 }: ClientOptions = {}
) => createClient({ socket: socketTo(port), RESP: resp, keyPrefix, pingInterval })
  .on('error', ignore)

const createRedis5 = (port: number, { resp = 2, pingInterval = 0 }: ClientOptions = {}) =>
  createClient5({ socket: socketTo(port), RESP: resp, pingInterval }).on('error', ignore)

const createIoredis = (port: number, { resp = 3, keyPrefix = '' }: ClientOptions = {}): Ioredis =>
  new Ioredis(port, '127.0.0.1', { ...lazy, protocol: resp, keyPrefix }).on('error', ignore)

/** ioredis 5 supports only RESP 2. */
const createIoredis5 = (port: number, { keyPrefix = '' }: ClientOptions = {}): Ioredis5 =>
  new Ioredis5(port, '127.0.0.1', { ...lazy, keyPrefix }).on('error', ignore)

export interface RedisClientKind {
  readonly name: string
  /** Creates a client that is not connected, and that ignores its errors. */
  create(
    port: number, options?: ClientOptions
  ): ReturnType<typeof createRedis6> | ReturnType<typeof createRedis5> | Ioredis | Ioredis5
}

export const REDIS_CLIENTS: readonly RedisClientKind[] = [
  { name: 'redis 6', create: createRedis6 },
  { name: 'redis 5', create: createRedis5 },
  { name: 'ioredis 6', create: createIoredis },
  { name: 'ioredis 5', create: createIoredis5 }
]

export function countListeners (emitter: EventEmitter): Record<string, number> {
  return Object.fromEntries(
    emitter.eventNames().map((name) => [String(name), emitter.listenerCount(name)])
  )
}

export class RedisAdmin {
  readonly #client: ReturnType<typeof createRedis6>

  constructor (client: ReturnType<typeof createRedis6>) {
    this.#client = client
  }

  async ask<T> (...args: string[]): Promise<T> { return await this.#client.sendCommand(args) as T }

  async askBytes (args: Array<string | Buffer>): Promise<Buffer> {
    return await this.#client.sendCommand(args, { typeMapping: { 36: Buffer } }) as never
  }

  async countOthers (): Promise<number> {
    return (await this.ask<string>('CLIENT', 'LIST')).trim().split('\n').length - 1
  }

  readonly until = untilAnswered
}

export async function connectAdmin (t: Teardown, port: number): Promise<RedisAdmin> {
  const client = createRedis6(port)
  await client.connect()
  t.teardown(() => client.disconnect())
  return new RedisAdmin(client)
}
