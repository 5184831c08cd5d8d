import t from 'tap'
import type { EngineLog } from '../../../src/index.ts'
import {
  KEEP, KEY_SUFFIX, markedMessages, markOf, startRedisLog, textsOf
} from '../../helpers/brokers/logs.ts'
import type { RedisAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'

const skip = skipWithout('redis-server')
// Each test has its own broker.
t.jobs = 4

const DAY = { messages: 10, ms: 86_400_000 }
const INDEX_KEY = `websock:log:ids:2:${KEY_SUFFIX}`
const markKeyOf = (number: number): string => `websock:log:ids:2:${markOf(number)}:${KEY_SUFFIX}`
const bucketKeyOf = (number: number): string =>
  `websock:log:ids:1:${markOf(number).charAt(0)}:${KEY_SUFFIX}`

async function appendMany (
  log: Required<EngineLog>, first: number, count: number, keep = DAY
): Promise<void> {
  for (let number = first; number < first + count; number += 100) {
    await log.appendOnce('k:a', 'writer', markedMessages(number, 100), keep)
  }
}

let retryCount = 0

/** Retries a message from another node, and returns whether it was recognized as a duplicate. */
async function isKnown (log: Required<EngineLog>, number: number, keep = DAY): Promise<boolean> {
  const sender = `node${retryCount++}`
  const [added] = await log.appendOnce('k:a', sender, markedMessages(number, 1), keep)
  return added?.isNew === false
}

/** Rewrites the index as if all its marks had been added `ms` ago, by the clock of Redis. */
async function ageIndex (admin: RedisAdmin, ms: number): Promise<void> {
  await admin.ask('EVAL', `
    local entries = redis.call('XRANGE', KEYS[1], '-', '+')
    redis.call('DEL', KEYS[1])
    local time = redis.call('TIME')
    local addedAt = string.format('%.0f', time[1] * 1000000 + time[2] - ${ms * 1000})
    for _, entry in ipairs(entries) do
      entry[2][4] = addedAt
      redis.call('XADD', KEYS[1], entry[1], unpack(entry[2]))
    end`, '1', INDEX_KEY)
}

void t.test('an id is remembered for two minutes, however many follow it', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  await appendMany(log, 0, 5_900)
  await ageIndex(admin, 90_000)
  await appendMany(log, 5_900, 100)
  t.equal(await admin.ask('XLEN', INDEX_KEY), 6_000)
  t.ok(await isKnown(log, 0))
})

for (const [messages, stored] of [[10, 1_000], [1_100, 1_100]] as const) {
  const title = `after two minutes, a keep.messages of ${messages} leaves the newest ${stored} ids`
  void t.test(title, { skip }, async (t) => {
    const { log, admin } = await startRedisLog(t)
    const keep = { ...DAY, messages }
    await appendMany(log, 0, stored + 200, keep)
    await ageIndex(admin, 121_000)
    await appendMany(log, stored + 200, 100, keep)
    await admin.until(() => admin.ask<number>('EXISTS', markKeyOf(299)), (count) => count === 0)
    t.equal(await admin.ask('EXISTS', markKeyOf(300)), 1)
    t.equal(await admin.ask('XLEN', INDEX_KEY), stored)
  })
}

void t.test('a topic stores at most 1,000,000 ids, even recent ones', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  await appendMany(log, 0, 100)
  // Stands for all the marks up to this number.
  const now = `${Date.now() * 1000}`
  await admin.ask('XADD', INDEX_KEY, '999950-0', 'k', markOf(-1), 't', now, 'ms', `${DAY.ms}`)
  await appendMany(log, 100, 100)
  await admin.until(() => admin.ask<number>('EXISTS', markKeyOf(49)), (count) => count === 0)
  t.equal(await admin.ask('EXISTS', markKeyOf(50)), 1)
})

void t.test('ids expire after keep.ms, but not before two minutes', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  for (const [number, ms, expectedMs] of [[1, 1_000, 120_000], [2, DAY.ms, DAY.ms]] as const) {
    await log.appendOnce('k:a', 'writer', markedMessages(number, 1), { messages: 10, ms })
    for (const key of [markKeyOf(number), INDEX_KEY]) {
      const ttl = await admin.ask<number>('PTTL', key)
      t.ok(ttl <= expectedMs && ttl > expectedMs - 30_000, `${key} expires in ${ttl} ms`)
    }
  }
})

void t.test('an id that only format 1 has is known until it expires', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  const lineOf = (number: number, ageMs: number): string =>
    `\n${markOf(number)} ${(Date.now() - ageMs) * 1000}-1`
  await admin.ask('SET', bucketKeyOf(1), lineOf(1, 1_000))
  await admin.ask('SET', bucketKeyOf(2), lineOf(2, 121_000))
  t.strictSame([await isKnown(log, 1, KEEP), await isKnown(log, 2, KEEP)], [true, false])
})

void t.test('two messages of one batch with the same id are stored once', { skip }, async (t) => {
  const { log } = await startRedisLog(t)
  const messages = markedMessages(1, 2).map((message) => ({ ...message, mark: markOf(1) }))
  const [first, second] = await log.appendOnce('k:a', 'writer', messages, KEEP)
  t.strictSame(second, { id: first?.id, isNew: false })
  t.strictSame(textsOf(await log.read('k:a', undefined, 10)), ['1'])
})

void t.test('a new id is written only in format 2', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  const line = `\n${markOf(0)} ${Date.now() * 1000}-1`
  await admin.ask('SET', bucketKeyOf(1), line)
  await log.appendOnce('k:a', 'writer', markedMessages(1, 100), KEEP)
  t.strictSame(await admin.ask('KEYS', 'websock:log:ids:1:*'), [bucketKeyOf(1)])
  t.equal(await admin.ask('GET', bucketKeyOf(1)), line)
  t.ok(await isKnown(log, 1, KEEP))
})

void t.test('messages are stored without ids if an ACL denies those keys', { skip }, async (t) => {
  const { log, admin } = await startRedisLog(t)
  await admin.ask('ACL', 'SETUSER', 'default', 'resetkeys', '~websock:log:1:*')
  const added = await log.appendOnce('k:a', 'writer', markedMessages(1, 2), KEEP)
  const page = await log.read('k:a', undefined, 10)
  t.strictSame(textsOf(page), ['1', '2'])
  t.strictSame(page.entries.map(({ id }) => id), added.map(({ id }) => id))
})
