import {
  readdirSync, readFileSync, rmSync, statSync, truncateSync, utimesSync, writeFileSync
} from 'node:fs'
import { join as pathOf } from 'node:path'
import t from 'tap'
import { createFolder } from '../../helpers/brokers.ts'
import {
  Database, hasLogged, rewritingDatabase, skipWithoutLocal as skip, snapshotDatabase, startLog,
  startNode
} from '../../helpers/brokers/local-nodes.ts'
import { KEEP } from '../../helpers/brokers/logs.ts'
import { cut, readNumbers, join, room } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

const ERROR = 50
const MIB = 1024 * 1024
// Each test has its own folder, and mostly waits.
t.jobs = 6

/** A driver whose file is full at 40 pages. */
function smallDatabase () {
  return rewritingDatabase((sql) => sql.replace(/(max_page_count =) \d+/, '$1 40'))
}

const LOSSES: Readonly<Record<string, (path: string) => void>> = {
  'is deleted': (path) => {
    for (const suffix of ['', '-wal', '-shm']) rmSync(path + suffix)
  },
  'is deleted without its -wal and -shm': (path) => rmSync(path),
  'is overwritten': (path) => writeFileSync(path, 'x'.repeat(50_000)),
  'is truncated': (path) => truncateSync(path, 5_000)
}
for (const [loss, lose] of Object.entries(LOSSES)) {
  void t.test(`clients get recovered: false when the file ${loss}`, { skip }, async (t) => {
    const folder = createFolder(t)
    const [one, two] = [await startNode(t, folder), await startNode(t, folder)]
    const client = await join(t, one, '/rooms/a')
    await one.emit('a', ...Array(20).keys())
    await readNumbers(client, 20)
    await cut(client)
    lose(pathOf(folder, 'log.db'))
    const three = await startNode(t, folder)
    const isStored = async () => !(await three.emit('a', 20)).includes('not confirmed')
    await until(isStored, 'it is stored')
    for (const node of [one, two, three]) {
      const again = await join(t, node, `/rooms/a?since=${client.joined.position}`)
      t.equal(again.joined.recovered, false)
    }
  })
}

for (const name of ['log.db-wal', 'log.db-shm']) {
  void t.test(`an idle app notices that ${name} is deleted, and loses nothing`, {
    skip
  }, async (t) => {
    const folder = createFolder(t)
    const [one, two] = [await startNode(t, folder), await startNode(t, folder)]
    const [position] = await one.emit('a', 1)
    await two.emit('a', 2)

    rmSync(pathOf(folder, name))

    await until(() => [one, two].every((node) => hasLogged(node, /was deleted or replaced/)))
    const client = await join(t, await startNode(t, folder), `/rooms/a?since=${position}`)
    await one.emit('a', 3)
    await two.emit('a', 4)
    t.equal(client.joined.recovered, true)
    t.strictSame(await readNumbers(client, 3), [2, 3, 4])
  })
}

void t.test('a restored backup resets positions but keeps later messages', { skip }, async (t) => {
  const folder = createFolder(t)
  const node = await startNode(t, folder)
  const client = await join(t, node, '/rooms/a')
  const [position] = await node.emit('a', 1)
  const restore = snapshotDatabase(folder)
  await node.emit('a', 2)

  restore()
  await node.emit('a', 3)

  t.equal((await client.closed).code, 1012)
  const again = await join(t, node, `/rooms/a?since=${position}&last=10`)
  t.equal(again.joined.recovered, false)
  t.strictSame(await readNumbers(again, 2), [1, 3])
})

void t.test('the WAL shrinks after a long-running reader has finished', { skip }, async (t) => {
  const folder = createFolder(t)
  const { log } = await startLog(t, folder)
  const append = (): Promise<string> => log.append('k:a', Buffer.alloc(MIB / 2), KEEP)
  const walBytes = (): number => statSync(pathOf(folder, 'log.db-wal')).size
  await append()
  const reader = new Database(pathOf(folder, 'log.db'))
  reader.exec('BEGIN')
  reader.prepare('SELECT count(*) FROM entries').get()
  while (walBytes() < 12 * MIB) await append()

  reader.close()

  await until(() => walBytes() <= 8 * MIB, 'the WAL is truncated')
  t.equal((await log.read('k:a', undefined, 10)).entries.length, 10)
})

void t.test('a reboot drops the file of a named engine only', { skip }, async (t) => {
  const name = `test-${process.pid}`
  const named = pathOf('/tmp', `websock-${process.getuid?.()}`, name)
  t.teardown(() => rmSync(named, { recursive: true, force: true }))
  for (const folder of [name, createFolder(t)]) {
    const before = await startNode(t, folder)
    const [position] = await before.emit('a', 1)
    await before.app.close()
    utimesSync(pathOf(folder === name ? named : folder, 'log.db'), 1, 1)
    const client = await join(t, await startNode(t, folder), `/rooms/a?since=${position}`)
    t.equal(client.joined.recovered, folder !== name)
  }
})

void t.test('a database of another program is left unchanged', { skip }, async (t) => {
  const folder = createFolder(t)
  const other = new Database(pathOf(folder, 'log.db'))
  other.exec('PRAGMA journal_mode = WAL; CREATE TABLE mine (a); INSERT INTO mine VALUES (1)')
  const node = await startNode(t, folder)
  await until(() => hasLogged(node, /is a database of another program/))
  t.match(other.prepare('SELECT count(*) AS count FROM mine, sqlite_schema').get(), { count: 1 })
  other.close()
})

void t.test('a full file evicts the oldest messages, and logs it', { skip }, async (t) => {
  const node = await startNode(t, createFolder(t), smallDatabase())
  const quiet = await join(t, node, '/rooms/quiet')
  const busy = await join(t, node, '/rooms/many')
  await node.emit('quiet', 0)
  await cut(quiet)
  const numbers = [...Array(1_000).keys()]
  for (let n = 0; n < 1_000; n += 100) await node.emit('many', ...numbers.slice(n, n + 100))
  t.strictSame(await readNumbers(busy, 1_000), numbers)
  const since = `since=${quiet.joined.position}`
  t.equal((await join(t, node, `/rooms/quiet?${since}`)).joined.recovered, false)
  const latecomer = await join(t, node, '/rooms/many?last=100')
  t.strictSame(await readNumbers(latecomer, 100), numbers.slice(-100))
  t.ok(hasLogged(node, /has reached its size limit/))
})

void t.test('a file that is full of empty topics evicts those first', { skip }, async (t) => {
  const folder = createFolder(t)
  const node = await startNode(t, folder, smallDatabase())
  await node.emit('many', 0)
  const other = new Database(pathOf(folder, 'log.db'))
  other.exec(`WITH RECURSIVE numbers (n) AS (SELECT 1 UNION SELECT n + 1 FROM numbers LIMIT 20000)
    INSERT INTO topics (name, newest, oldest, marks, ms, usedAt, dueAt)
    SELECT n, '1-a', 0, 0, 0, 1e13, 1e13 FROM numbers`)
  other.close()
  const text = ' '.repeat(4_000)
  for (let n = 1; n < 100; n++) {
    await node.app.websock.broadcast(room('many'), { event: 'said', n, text })
  }
  const latecomer = await join(t, node, '/rooms/many?last=100')
  t.strictSame(await readNumbers(latecomer, 100), [...Array(100).keys()])
})

void t.test('messages wait while the file is read-only', { skip }, async (t) => {
  let isReadOnly = true
  const folder = createFolder(t)
  const other = await startNode(t, folder)
  const client = await join(t, other, '/rooms/a')
  const node = await startNode(t, folder, rewritingDatabase((sql) =>
    isReadOnly ? `${sql}; PRAGMA query_only = ON` : sql))
  const broadcast = node.emit('a', 1)
  await until(() => node.logs.some(({ level }) => level === ERROR), 'the error is logged')
  t.match(node.logs.find(({ level }) => level === ERROR), { err: { message: /readonly/ } })
  t.equal(node.app.websock.ready(), true)
  isReadOnly = false
  t.strictSame(await readNumbers(client, 1), [1])
  await broadcast
})

void t.test('a file of a later format is left unchanged', { skip }, async (t) => {
  const folder = createFolder(t)
  const path = pathOf(folder, 'log.db')
  const later = new Database(path)
  later.exec('CREATE TABLE later (a); PRAGMA user_version = 2')
  later.close()
  const before = readFileSync(path)
  const node = await startNode(t, folder)
  t.match(node.logs, [{ level: ERROR, err: { message: /has format 2.* live only/ } }])
  const client = await join(t, node, '/rooms/a')
  await node.emit('a', 1)
  t.strictSame(await readNumbers(client, 1), [1])
  await node.app.close()
  t.strictSame(readFileSync(path), before)
  t.strictSame(readdirSync(folder), ['log.db'])
})
