import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { postgresEngine, postgresSchema } from '../../src/engines/postgres-engine.ts'
import { topic } from '../../src/index.ts'
import { createPool, startPostgres, type PostgresServer } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import stored from './stored/0.5.0-postgres/clients.json' with { type: 'json' }
import { agePostgres, follow, next, startFollowing, type Message } from './stored-helpers.ts'

// stored/0.5.0-postgres/dump.sql is a pg_dump of schema format 1, revision 1, written by 0.5.0. It
// has the history and ids of one topic, and two broadcasts of transactions that are still pending.
// clients.json has the time of writing, the positions before and after each message in the history,
// and a result of `encodeBroadcast`.

const keep = { messages: 100, ms: 7 * 24 * 60 * 60_000 }
const orders = topic<{ Message: Message }>('räume/orders 😀', { keep })

const HISTORY: ReadonlyArray<{ message: Message, id?: string | string[] }> = [
  { message: { event: 'from a node', text: 'é😀\0' }, id: ['ann', '17'] },
  { message: { event: 'values', at: new Date(0), data: new Uint8Array([0, 255]) } },
  { message: { event: 'from encodeBroadcast' }, id: 'encoded' },
  { message: { event: 'from SQL' }, id: 'zoë "sql"' }
]
const PENDING = ['pending from encodeBroadcast', 'pending from SQL']

const skip = skipWithout('postgres')

void t.test('opens the PostgreSQL schema of 0.5.0', { skip }, async (t) => {
  const postgres = await startPostgres(t)
  await restore(postgres)
  const server = await startFollowing(t, postgresEngine(createPool(t, postgres.port)), [orders])

  await t.test('replays from every stored position, then relays what was pending', async (t) => {
    for (const [count, since] of stored.positions.entries()) {
      const client = await follow(t, server, 0, since)
      t.match(await next(client), { recovered: true })
      for (const [n, { message }] of [...HISTORY.entries()].slice(count)) {
        t.strictSame(await next(client), { ...message, position: stored.positions[n + 1] })
      }
      for (const event of PENDING) t.hasStrict(await next(client), { event })
    }
  })

  await t.test('resolves a repeated id with the position of the first message', async (t) => {
    for (const [n, { message, id }] of HISTORY.entries()) {
      if (id === undefined) continue
      t.equal(await server.app.websock.broadcast(orders, message, { id }), stored.positions[n + 1])
    }
  })

  await t.test('accepts what encodeBroadcast of 0.5.0 returned', async (t) => {
    const client = await follow(t, server, 0, stored.positions.at(-1))
    await next(client)
    await postgres.query('SELECT websock.broadcast($1)', stored.encoded)
    for (const event of [...PENDING, 'encoded by 0.5.0']) t.hasStrict(await next(client), { event })
  })
})

for (const isMigrated of [false, true]) {
  const functions = isMigrated ? 'the migrated functions' : 'the functions of revision 1'
  void t.test(`a role that may not upgrade uses ${functions}`, { skip }, async (t) => {
    const postgres = await startPostgres(t)
    await restore(postgres)
    await postgres.query(`
      CREATE ROLE app_engine LOGIN;
      GRANT USAGE ON SCHEMA websock TO app_engine;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA websock TO app_engine;
      GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA websock TO app_engine`)
    if (isMigrated) await postgres.query(postgresSchema())
    const pool = createPool(t, postgres.port, { user: 'app_engine' })
    const server = await startFollowing(t, postgresEngine(pool), [orders])

    const client = await follow(t, server, 0, stored.positions.at(-1))
    t.match(await next(client), { recovered: true })
    for (const event of PENDING) t.hasStrict(await next(client), { event })
    const position = await server.app.websock.broadcast(orders, { event: 'new' })
    t.strictSame(await next(client), { event: 'new', position })
    const warnings = server.logs.map((entry) => JSON.stringify(entry).includes('are outdated'))
    t.strictSame(warnings, isMigrated ? [] : [true])
  })
}

/** Loads the dump, and shifts all times in it by its age, so that nothing has expired. */
async function restore (postgres: PostgresServer): Promise<void> {
  const dump = join(import.meta.dirname, 'stored/0.5.0-postgres/dump.sql')
  await postgres.query(await readFile(dump, 'utf8'))
  await agePostgres(postgres, stored.savedAt)
}
