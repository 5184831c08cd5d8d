import { rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { uptime } from 'node:os'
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

/** Starts an engine on a fake date, and stores the id 0. `database` is its own connection. */
async function start (t: Test, keep = KEEP, folder = createFolder(t)) {
  let now = Date.now()
  t.intercept(Date, 'now', { value: () => now })
  const opened: Array<InstanceType<typeof Database>> = []
  const { log, node } = await startLog(t, folder, class extends Database {
    constructor (path: string) {
      super(path)
      opened.push(this)
    }
  })
  let senders = 0
  /** Appends messages with consecutive ids, and returns whether the first one was new. */
  const append = async (id: number, count = 1): Promise<boolean | undefined> => {
    const [added] = await log.appendOnce('k:a', `${++senders}`, markedMessages(id, count), keep)
    return added?.isNew
  }
  await append(0)
  const advance = (ms: number): void => { now += ms }
  return { log, node, folder, database: opened.at(-1)!, append, advance }
}

void t.test('the database is limited to 240 MiB, and synced on a path', { skip }, async (t) => {
  const { database } = await start(t)
  const read = (name: string): number =>
    Object.values(database.prepare(`PRAGMA ${name}`).get() as object)[0]
  t.equal(read('max_page_count') * read('page_size'), 240 * 1024 * 1024)
  t.equal(read('synchronous'), 1)
})

for (const [ms, rememberedMs] of [[1_000, 2 * MINUTE], [7 * DAY, 7 * DAY]] as const) {
  void t.test(`with a keep.ms of ${ms}, an id lasts ${rememberedMs} ms`, { skip }, async (t) => {
    const { append, advance } = await start(t, { messages: 10, ms })
    advance(rememberedMs - 1)
    t.equal(await append(0), false)
    advance(2)
    t.equal(await append(0), true)
  })
}

void t.test('the newest keep.messages ids outlast two minutes', { skip }, async (t) => {
  const { append, advance } = await start(t, { messages: 1_100, ms: DAY })
  await append(1, 1_000)
  advance(3 * MINUTE)
  await append(1_001, 100)
  t.strictSame([await append(1), await append(0)], [false, true])
})

void t.test('a topic stores at most 1,000,000 ids, even recent ones', { skip }, async (t) => {
  const { append, database } = await start(t)
  await append(1)
  // This stands for the ids in between.
  database.exec('UPDATE topics SET marks = 999901')
  await append(2, 100)
  t.strictSame([await append(1), await append(0)], [false, true])
})

void t.test('cleared text is removed once another program stops reading', { skip }, async (t) => {
  const intervals = t.capture(globalThis, 'setInterval')
  const { log, folder } = await start(t)
  const onSecond = intervals()[0]?.args[0] as () => void
  const tick = async (): Promise<void> => {
    onSecond()
    await turns()
  }
  await log.append('k:a', Buffer.from('secret'), KEEP)
  const reader = new Database(join(folder, 'log.db'))
  reader.exec('BEGIN')
  reader.prepare('SELECT count(*) FROM entries').get()
  await log.clear('k:a')
  await tick()
  reader.close()
  t.equal(readDatabaseFiles(folder).includes('secret'), true)
  await tick()
  t.equal(readDatabaseFiles(folder).includes('secret'), false)
})

void t.test('a corrupt file is replaced, with a warning', { skip }, async (t) => {
  const folder = createFolder(t)
  writeFileSync(join(folder, 'log.db'), 'x'.repeat(50_000))
  const { node } = await start(t, KEEP, folder)
  t.match(node.warnings[0], { message: /is corrupt and is replaced/ })
})

void t.test('a full database evicts ids along with their messages', { skip }, async (t) => {
  const { log, database, append } = await start(t)
  database.exec('PRAGMA max_page_count = 40')
  for (let count = 0; count < 5; count++) await log.append('k:b', Buffer.alloc(40_000), KEEP)
  t.equal(await append(0), true)
})

void t.test('a full disk rejects a message, and evicts nothing', { skip }, async (t) => {
  const full = Object.assign(new Error('database or disk is full'), { code: 'SQLITE_FULL' })
  let isFull = false
  const { log } = await startLog(t, createFolder(t), class extends Database {
    override prepare (sql: string) {
      const statement = super.prepare(sql)
      const run = statement.run.bind(statement)
      statement.run = (...values) => {
        if (isFull && sql.startsWith('INSERT')) throw full
        return run(...values)
      }
      return statement
    }
  })
  await log.append('k:a', Buffer.from('one'), KEEP)
  isFull = true
  await t.rejects(log.append('k:a', Buffer.from('two'), KEEP), { code: 'SQLITE_FULL' })
  isFull = false
  t.equal((await log.read('k:a', undefined, 10)).entries.length, 1)
})

void t.test('the database is created again in a private folder', { skip }, async (t) => {
  const { folder, append } = await start(t)
  rmSync(folder, { recursive: true })
  t.equal(await append(0), true)
  t.equal(statSync(folder).mode & 0o777, 0o700)
})

void t.test('a named engine keeps a file that was written since the boot', { skip }, async (t) => {
  const name = `test-boot-${process.pid}`
  const folder = join('/tmp', `websock-${process.getuid?.()}`, name)
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  await (await start(t, KEEP, name)).node.stop()
  const seconds = Date.now() / 1000 - uptime() / 2
  utimesSync(join(folder, 'log.db'), seconds, seconds)
  const { log } = await startLog(t, name)
  t.equal((await log.read('k:a', undefined, 10)).entries.length, 1)
})
