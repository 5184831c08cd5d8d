import { createHash } from 'node:crypto'
import { redisEngine, type RedisEngineOptions } from '../../../src/engines/redis-engine.ts'
import type { EngineLog, LogPage, NumberedMessage } from '../../../src/index.ts'
import { startRedis } from '../brokers.ts'
import type { Teardown } from '../server.ts'
import { startEngine } from './engines.ts'
import { connectAdmin, REDIS_CLIENTS, type RedisAdmin } from './redis-clients.ts'

export const KEEP = { messages: 10, ms: 60_000 }
/** The keys of the topic `k:a` with the default prefix. */
export const KEY_SUFFIX = '{websock:k:a}:k:a'
export const STREAM_KEY = `websock:log:1:${KEY_SUFFIX}`
export const NEWEST_KEY = `${STREAM_KEY}:newest`

/** Starts a Redis and an engine. `append` appends to the topic `k:a`. */
export async function startRedisLog (t: Teardown, options: RedisEngineOptions = {}) {
  const { port } = await startRedis(t)
  const node = await startEngine(t, redisEngine(REDIS_CLIENTS[0]?.create(port) as never, options))
  const log = node.log as Required<EngineLog>
  const append = (text = 'x'): Promise<string> => log.append('k:a', Buffer.from(text), KEEP)
  return { log, append, node, admin: await connectAdmin(t, port) }
}

/** Copies all keys. The returned function restores them, like a failover to a lagging replica. */
export async function snapshotRedis (admin: RedisAdmin): Promise<() => Promise<void>> {
  const dumps = new Map<string, Buffer>()
  for (const key of await admin.ask<string[]>('KEYS', '*')) {
    const dump = await admin.askBytes(['DUMP', key]) as Buffer | null
    // It may have expired since it was listed.
    if (dump !== null) dumps.set(key, dump)
  }
  return async () => {
    await admin.ask('FLUSHALL')
    for (const [key, dump] of dumps) await admin.askBytes(['RESTORE', key, '0', dump, 'REPLACE'])
  }
}

export function textsOf ({ entries }: LogPage): string[] {
  return entries.map(({ payload }) => Buffer.from(payload).toString())
}

export function markOf (number: number): string {
  return createHash('sha256').update(`${number}`).digest('base64url').slice(0, 22)
}

/** Messages with the numbers from `first` on, each with the mark of its number. */
export function markedMessages (first: number, count: number): NumberedMessage[] {
  return Array.from({ length: count }, (_, i) =>
    ({ number: first + i, mark: markOf(first + i), payload: Buffer.from(`${first + i}`) }))
}
