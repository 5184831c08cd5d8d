import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import {
  Database, readDatabaseFiles, skipWithoutLocal as skip, startLog
} from '../../helpers/brokers/local-nodes.ts'
import { KEEP, markedMessages } from '../../helpers/brokers/logs.ts'
import { turns } from '../../helpers/until.ts'

const MINUTE = 60_000
const DAY = 24 * 60 * MINUTE

/** Starts an engine whose clock and one-second tick the test controls. */
async function start (t: Test) {
  const folder = createFolder(t)
  let now = Date.now()
  t.intercept(Date, 'now', { value: () => now })
  const intervals = t.capture(globalThis, 'setInterval')
  const { log } = await startLog(t, folder)
  const tick = intervals()[0]?.args[0] as () => void
  intervals.restore()

  const advance = (ms: number): void => { now += ms }
  /** Runs as many ticks as lie between two sweeps. */
  const sweep = async (): Promise<void> => {
    for (let i = 0; i < 10; i++) {
      tick()
      await turns()
    }
  }
  const query = (sql: string): unknown => {
    const database = new Database(join(folder, 'log.db'))
    const row = database.prepare(sql).get() as object
    database.close()
    return Object.values(row)[0]
  }
  const readableSecrets = (): number => readDatabaseFiles(folder).match(/secret/g)?.length ?? 0
  const appendSecrets = (topic: string, keep = KEEP): Promise<unknown> =>
    Promise.all(Array.from({ length: 200 }, (_, n) =>
      log.append(topic, Buffer.from('secret '.repeat(1 + n * 7 % 900)), keep)))
  return { log, advance, sweep, query, readableSecrets, appendSecrets }
}

void t.test('expired text is not readable in the files of a running app', { skip }, async (t) => {
  const { log, advance, sweep, readableSecrets, appendSecrets } = await start(t)
  for (let round = 0; round < 3; round++) {
    await appendSecrets('k:short', { messages: 1_000, ms: MINUTE })
    await log.append('k:long', Buffer.from('public'), { messages: 10, ms: DAY })
  }
  await sweep()
  t.ok(readableSecrets() > 0)
  advance(MINUTE)
  await sweep()
  t.equal(readableSecrets(), 0)
})

void t.test('a later message does not delay the deletion of older ones', { skip }, async (t) => {
  const { log, advance, sweep, query } = await start(t)
  for (const waitMs of [0, DAY / 4, DAY / 2]) {
    advance(waitMs)
    await log.append('k:a', Buffer.from('x'), { messages: 10, ms: DAY })
  }
  for (const remaining of [2, 1]) {
    advance(DAY / 4)
    await sweep()
    t.equal(query('SELECT count(*) FROM entries'), remaining)
  }
})

void t.test('messages above keep.messages are deleted within seconds', { skip }, async (t) => {
  const { advance, sweep, query, appendSecrets } = await start(t)
  await appendSecrets('k:a', { messages: 3, ms: DAY })
  advance(5_000)
  await sweep()
  t.equal(query('SELECT count(*) FROM entries'), 3)
})

void t.test('a read with a shorter keep.ms deletes the text of a quiet topic', {
  skip
}, async (t) => {
  const { log, advance, sweep, readableSecrets, appendSecrets } = await start(t)
  await appendSecrets('k:a', { messages: 1_000, ms: DAY })
  advance(2 * MINUTE)
  await log.read('k:a', undefined, 10, { messages: 1_000, ms: MINUTE })
  await turns()
  advance(1_000)
  await sweep()
  t.equal(readableSecrets(), 0)
})

void t.test('cleared text is not readable when clear() resolves', { skip }, async (t) => {
  const { log, readableSecrets, appendSecrets } = await start(t)
  await appendSecrets('k:a')
  await log.clear('k:a')
  t.equal(readableSecrets(), 0)
})

void t.test('an unused topic is deleted after a day', { skip }, async (t) => {
  const { log, advance, sweep, query } = await start(t)
  await log.appendOnce('k:a', 'writer', markedMessages(0, 5), KEEP)
  advance(DAY - 1)
  await sweep()
  t.equal(query('SELECT count(*) FROM topics'), 1)
  advance(1)
  await sweep()
  t.equal(query('SELECT count(*) FROM topics'), 0)
})

void t.test('a recent id is remembered however many follow it', { skip }, async (t) => {
  const { log, advance } = await start(t)
  for (let number = 0; number < 3_000; number += 100) {
    await log.appendOnce('k:a', 'writer', markedMessages(number, 100), KEEP)
    advance(3_000)
  }
  t.match(await log.appendOnce('k:a', 'other', markedMessages(0, 1), KEEP), [{ isNew: false }])
})

void t.test('after two minutes, only the newest 1,000 ids are stored', { skip }, async (t) => {
  const { log, advance, query } = await start(t)
  const keep = { messages: 10, ms: DAY }
  await log.appendOnce('k:a', 'writer', markedMessages(0, 1_100), keep)
  advance(2 * MINUTE)
  await log.appendOnce('k:a', 'writer', markedMessages(1_100, 100), keep)
  t.equal(query('SELECT count(*) FROM marks'), 1_000)
})

void t.test('ids outlive clear() for all of keep.ms', { skip }, async (t) => {
  const { log, advance, sweep } = await start(t)
  const keep = { messages: 10, ms: 7 * DAY }
  await log.appendOnce('k:a', 'writer', markedMessages(0, 1), keep)
  await log.clear('k:a')
  advance(2 * DAY)
  await sweep()
  t.match(await log.appendOnce('k:a', 'other', markedMessages(0, 1), keep), [{ isNew: false }])
})
