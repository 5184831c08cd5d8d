import { statSync } from 'node:fs'
import { join as pathOf } from 'node:path'
import t from 'tap'
import { localEngine } from '../../../src/engines/local-engine.ts'
import { LocalDatabase } from '../../../src/engines/local/database.ts'
import { LocalFolder } from '../../../src/engines/local/folder.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { runConformance, startEngine } from '../../helpers/brokers/engines.ts'
import {
  Database, hasLogged, skipWithoutLocal as skip, snapshotDatabase, startNode
} from '../../helpers/brokers/local-nodes.ts'
import { DATABASES } from '../../helpers/brokers/sqlite.ts'
import { readNumbers, join, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { turns, until } from '../../helpers/until.ts'

const ERROR = 50
// Each test has its own folder.
t.jobs = 4

for (const [name, Database] of DATABASES) {
  void t.test(`localEngine conforms with ${name}`, { skip }, async (t) => {
    const folder = createFolder(t)
    runConformance(t, {
      hasLog: true,
      addsOnce: true,
      hasClear: true,
      hasAges: true,
      createEngine: () => localEngine(folder, { Database }),
      snapshotLog: async () => {
        const restore = snapshotDatabase(folder, Database)
        return async () => restore()
      }
    })
  })
}

void t.test('missed messages are replayed after a server restart', { skip }, async (t) => {
  const folder = createFolder(t)
  const before = await startNode(t, folder)
  const client = await join(t, before, '/rooms/a')
  await before.emit('a', 1, 2, 3)
  t.strictSame(await readNumbers(client, 3), [1, 2, 3])
  await before.app.close()
  const [one, two] = [await startNode(t, folder), await startNode(t, folder)]
  await one.emit('a', 4)
  const again = await join(t, two, `/rooms/a?since=${client.joined.position}`)
  t.equal(again.joined.recovered, true)
  t.strictSame(await readNumbers(again, 4), [1, 2, 3, 4])
  await Promise.all([one.emit('a', 5), two.emit('a', 6)])
  t.strictSame((await readNumbers(again, 2)).sort(), [5, 6])
})

void t.test('a broadcast waits while the file is locked', { skip }, async (t) => {
  const folder = createFolder(t)
  const node = await startNode(t, folder)
  const client = await join(t, node, '/rooms/a')
  const other = new Database(pathOf(folder, 'log.db'))
  other.exec('BEGIN IMMEDIATE')
  const broadcasts = node.emit('a', 1, 2)
  await turns()
  t.equal(node.app.websock.stats().kept.held, 2)
  other.exec('COMMIT')
  other.close()
  t.strictSame(await readNumbers(client, 2), [1, 2])
  await broadcasts
})

void t.test('a driver may return null for a missing row, like bun:sqlite', { skip }, async (t) => {
  class NullDatabase extends Database {
    override prepare (sql: string) {
      const statement = super.prepare(sql)
      const get = statement.get.bind(statement)
      return Object.assign(statement, {
        get: (...values: Parameters<typeof get>) => get(...values) ?? null
      })
    }
  }
  const node = await startNode(t, createFolder(t), NullDatabase)
  const client = await join(t, node, '/rooms/a')
  const position = await node.broadcastOnce(1, 'id')
  t.equal(await node.broadcastOnce(1, 'id'), position)
  await node.emit('a', 2)
  t.strictSame(await readNumbers(client, 2), [1, 2])
})

void t.test('concurrent reads yield to the event loop', { skip }, async (t) => {
  const folder = new LocalFolder(createFolder(t))
  const database = new LocalDatabase(folder, Database, { onOpen () {}, onRecovery () {} })
  let hasYielded = false
  setImmediate(() => { hasYielded = true })
  const read = () => database.transact('read', () => {
    for (const end = performance.now() + 10; performance.now() < end;);
    return hasYielded
  })
  t.strictSame(await Promise.all([read(), read()]), [false, true])
  database.close()
})

void t.test('new topics are created in batched transactions', { skip }, async (t) => {
  const folder = createFolder(t)
  const { log } = await startEngine(t, localEngine(folder, { Database }))
  await Promise.all(Array.from({ length: 200 }, (_, n) => log.read(`k:${n}`, undefined, 1)))
  t.ok(statSync(pathOf(folder, 'log.db-wal')).size < 2_000_000, 'each write alone takes 12 kB')
})

void t.test('a mix of processes with and without Database logs an error', { skip }, async (t) => {
  const folder = createFolder(t)
  const nodes = [await startNode(t, folder)]
  for (const Class of [null, Database]) {
    const engine = localEngine(folder, Class === null ? {} : { Database: Class })
    nodes.push(await startRooms(t, { engine }))
  }
  for (const { app } of nodes) await app.websock.engineReady()
  for (const node of nodes) {
    await until(() => hasLogged(node, /Some processes in .* have the option `Database`/))
    t.equal(node.logs.filter(({ level }) => level === ERROR).length, 1)
  }
})

void t.test('the Database option accepts only a driver class', { skip }, async (t) => {
  const code = 'FST_WEBSOCK_INVALID_OPTION'
  for (const wrong of ['/tmp/log.db', new Database(':memory:'), () => {}, class {}]) {
    t.throws(() => localEngine('chat', { Database: wrong as never }),
      { code, message: /must be the class `DatabaseSync`/ })
  }
  t.throws(() => localEngine('chat', { database: Database } as never),
    { code: 'FST_WEBSOCK_UNKNOWN_OPTION' })
})
