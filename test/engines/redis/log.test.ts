import { createClient } from 'redis'
import t from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { LogPage } from '../../../src/index.ts'
import { startOf } from '../../../src/server/pubsub/history/cache.ts'
import { REDIS, startBroker } from '../../helpers/brokers.ts'
import {
  KEEP, NEWEST_KEY, snapshotRedis, startRedisLog, STREAM_KEY, textsOf
} from '../../helpers/brokers/logs.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
// Each test has its own broker.
t.jobs = 4

void t.test('lost() deletes a log that skips an entry', { skip }, async (t) => {
  const { log, append, admin } = await startRedisLog(t)
  const replicated = await append()
  const restore = await snapshotRedis(admin)
  const missing = await append()
  await restore()
  const next = await append()

  await log.lost('k:a', missing)

  t.strictSame((await log.read('k:a', undefined, 10)).entries, [])
  await append()
  for (const id of [replicated, missing, next]) t.not(startOf(await log.read('k:a', id, 10)), id)
})

void t.test('lost() ignores entries that are stored or have expired', { skip }, async (t) => {
  const { log, append, admin } = await startRedisLog(t)
  const expired = await append()
  await admin.ask('DEL', STREAM_KEY)
  const stored = await append()
  for (const id of [expired, stored]) await log.lost('k:a', id)
  t.equal((await log.read('k:a', expired, 10)).entries[0]?.id, stored)
})

void t.test('a loss is detected after all older entries have expired', { skip }, async (t) => {
  const { log, append, admin } = await startRedisLog(t)
  const expired = await append()
  await admin.ask('DEL', STREAM_KEY)
  const restore = await snapshotRedis(admin)
  const missing = await append()
  await restore()
  await append('after')

  await log.relink('k:a', missing)

  t.not(startOf(await log.read('k:a', expired, 10)), expired)
  t.strictSame(textsOf(await log.read('k:a', undefined, 10)), ['after'])
})

void t.test('a loss is handled once if the old master had a faster clock', { skip }, async (t) => {
  const { log, append } = await startRedisLog(t)
  const stored = await append()
  const missing = `${Number.parseInt(stored, 10) + 30_000_000}-1`
  await log.relink('k:a', missing)
  const { newest } = await log.read('k:a', undefined, 1)
  t.not(newest, stored)

  await log.relink('k:a', missing)

  t.equal((await log.read('k:a', undefined, 1)).newest, newest)
})

void t.test('relinking does not extend the life of a message', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  const [seconds] = await admin.ask<string[]>('TIME')
  const id = `${(Number(seconds) - 50) * 1_000_000}-1`
  await admin.ask('XADD', STREAM_KEY, id, 'p', '1-1', 'm', '50 s old')
  await admin.ask('SET', NEWEST_KEY, `${id} ${KEEP.ms}`)

  await log.relink('k:a', `${Number(seconds) * 1_000_000}-2`)

  const [entry] = (await log.read('k:a', undefined, 10)).entries
  t.not(entry?.id, id)
  t.ok((entry?.ageMs ?? 0) >= 50_000, `its age is ${entry?.ageMs} ms`)
  t.strictSame(textsOf(await log.read('k:a', undefined, 10, { ...KEEP, ms: 40_000 })), [])
})

void t.test('a read with a shorter keep.ms makes a quiet stream expire', { skip }, async (t) => {
  const { log, append, admin } = await startRedisLog(t)
  await append()
  await log.read('k:a', undefined, 10, { ...KEEP, ms: 50 })
  await until(async () => await admin.ask('EXISTS', STREAM_KEY) === 0, 'the stream expires')
  t.match(await admin.ask('GET', NEWEST_KEY), / 50$/)
})

void t.test('reads and clear() work when the memory of Redis is full', { skip }, async (t) => {
  const { log, append, admin } = await startRedisLog(t)
  await append('secret')
  await admin.ask('CONFIG', 'SET', 'maxmemory', '1')
  await t.rejects(append(), /OOM/)
  const page = await log.read('k:a', undefined, 10, { messages: 5, ms: 30_000 })
  t.strictSame(textsOf(page), ['secret'])
  await log.clear('k:a')
  t.equal(await admin.ask('EXISTS', STREAM_KEY), 0)
})

for (const command of ['get', 'time', 'set', 'pexpire', 'xtrim', 'xadd', 'publish']) {
  void t.test(`an append that is denied ${command} leaves one chain`, { skip }, async (t) => {
    const { log, append, admin } = await startRedisLog(t)
    const before = await append()
    await admin.ask('ACL', 'SETUSER', 'default', `-${command}`)
    await t.rejects(append(), /can't run|no permissions/)
    await t.rejects(append(), /can't run|no permissions/)
    await admin.ask('ACL', 'SETUSER', 'default', `+${command}`)
    const after = await append()

    const { entries } = await log.read('k:a', before, 10)
    const ids = entries.map(({ id }) => id)
    t.strictSame(entries.map(({ previous }) => previous), [before, ...ids.slice(0, -1)])
    t.equal(ids.at(-1), after)
  })
}

for (const { prefix, topic } of [
  { prefix: '{shop}:', topic: 'k:posts' },
  { prefix: 'websock:', topic: 'k:{user 1} posts' }
]) {
  const longer = `${topic}:newest`
  for (const order of [[topic, longer], [longer, topic]]) {
    void t.test(`${prefix}${order.join(' and ')} have separate logs`, { skip }, async (t) => {
      const { log } = await startRedisLog(t, { prefix })
      const firstIds: string[] = []
      for (const name of order) firstIds.push(await log.append(name, Buffer.from('first'), KEEP))
      for (const name of order) await log.append(name, Buffer.from(name), KEEP)
      for (const [i, name] of order.entries()) {
        t.strictSame(textsOf(await log.read(name, undefined, 10)), ['first', name])
        t.equal(startOf(await log.read(name, firstIds[i], 10)), firstIds[i])
      }
      await log.clear(longer)
      t.strictSame(textsOf(await log.read(topic, undefined, 10)), ['first', topic])
    })
  }
}

void t.test('a topic that ends in :newest keeps its key while it is free', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t, { prefix: '{shop}:' })
  await log.append('k:posts:newest', Buffer.from('x'), KEEP)
  t.equal(await admin.ask('XLEN', '{shop}:log:1:{shop}:k:posts:newest'), 1)
})

void t.test('large messages are read in pages of about 1 MiB', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  const sizes = [1, 2, 3_000_000, 3_000_000, 4, 3_000_000, 6, 7, 8]
  const ids: string[] = []
  for (const size of sizes) ids.push(await log.append('k:a', Buffer.alloc(size), KEEP))
  const sizesOf = ({ entries }: LogPage): number[] => entries.map(({ payload }) => payload.length)
  const countReads = async (): Promise<number> => Number(/cmdstat_eval:calls=(\d+)/.exec(
    await admin.ask<string>('INFO', 'commandstats'))?.[1])
  t.strictSame(sizesOf(await log.read('k:a', ids[2], 10)), [3_000_000])
  t.strictSame(sizesOf(await log.read('k:a', ids[5], 10)), [6, 7, 8])
  const before = await countReads()
  t.strictSame(sizesOf(await log.read('k:a', undefined, 8)), sizes.slice(-8))
  t.equal(await countReads() - before, 4)
})

void t.test('an app without kept topics needs only pub/sub, under any eviction policy', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const acl = 'on nopass resetkeys resetchannels &websock:* -@all +ping +info +publish ' +
    '+subscribe +unsubscribe'
  const redis = await startBroker(t, {
    ...REDIS,
    args: (port, folder) => [
      ...REDIS.args(port, folder), '--maxmemory', '100mb', '--maxmemory-policy', 'allkeys-lru',
      '--user', 'app', ...acl.split(' ')
    ]
  })
  const client = createClient({ url: `redis://app:any@127.0.0.1:${redis.port}` })
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  t.ok(await app.websock.engineReady())
  app.websock.subscribe('a', {})
  t.ok(await app.websock.subscriptionReady('a'))
  t.strictSame(logs, [])
})
