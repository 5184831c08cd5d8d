import type { EventEmitter } from 'node:events'
import { Redis as Ioredis } from 'ioredis'
import { createClient } from 'redis'
import type { Teardown } from '../server.ts'
import { untilAnswered } from '../until.ts'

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

const createRedis = (
  port: number, { resp = 3, keyPrefix = '', pingInterval = 0 }: ClientOptions = {}
) => createClient({ socket: socketTo(port), RESP: resp, keyPrefix, pingInterval })
  .on('error', ignore)

const createIoredis = (port: number, { resp = 3, keyPrefix = '' }: ClientOptions = {}): Ioredis =>
  new Ioredis(port, '127.0.0.1', { ...lazy, protocol: resp, keyPrefix }).on('error', ignore)

export interface RedisClientKind {
  readonly name: string
  /** Creates a client that is not connected, and that ignores its errors. */
  create(port: number, options?: ClientOptions): ReturnType<typeof createRedis> | Ioredis
}

export const REDIS_CLIENTS: readonly RedisClientKind[] = [
  { name: 'redis 6', create: createRedis },
  { name: 'ioredis 6', create: createIoredis }
]

export function countListeners (emitter: EventEmitter): Record<string, number> {
  return Object.fromEntries(
    emitter.eventNames().map((name) => [String(name), emitter.listenerCount(name)])
  )
}

export class RedisAdmin {
  readonly #client: ReturnType<typeof createRedis>

  constructor (client: ReturnType<typeof createRedis>) {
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
  const client = createRedis(port)
  await client.connect()
  t.teardown(() => client.disconnect())
  return new RedisAdmin(client)
}
