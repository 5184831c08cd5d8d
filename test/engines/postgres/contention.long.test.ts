import { Client, type Pool, type QueryConfig, type QueryResult } from 'pg'
import t, { type Test } from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import type { EngineLog } from '../../../src/index.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { begin, broadcastInSql, startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { join, keep, readNumbers } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

interface Statement { readonly text: string, readonly client: Client, result?: QueryResult }

void t.test('contention for the writer lock', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  /** Returns a pool for the same database that reports each statement but the installation. */
  function spyOn (t: Test, pool: Pool, onStatement: (statement: Statement) => void): Pool {
    class SpyingClient extends Client {
      override query = (async (config: QueryConfig) => {
        const statement: Statement = { text: config.text, client: this }
        if (config.text !== postgresSchema()) onStatement(statement)
        statement.result = await super.query(config)
        return statement.result
      }) as Client['query']
    }
    return createPool(t, server.port, { database: pool.options.database, Client: SpyingClient })
  }

  await t.test('lets one node relay, while the others report the backlog', async (t) => {
    const pool = await createDatabase(t, server)
    const nodes = await Promise.all([1, 2, 3, 4].map(() => startPostgresRooms(t, pool)))
    const backlogs = () => nodes.map(({ app }) => app.websock.stats().engine?.backlog)
    const client = await join(t, nodes[0] as typeof nodes[number], '/rooms/a')
    const writer = await begin(t, pool)
    await writer.query('SELECT FROM websock.engine FOR UPDATE')
    for (const n of [1, 2, 3]) await broadcastInSql(pool, n)

    let mostWaiting = 0
    await until(async () => {
      mostWaiting = Math.max(mostWaiting, await countWaiting(pool))
      return mostWaiting > 0 && backlogs().filter((backlog) => backlog === 3).length >= 3
    })
    t.equal(mostWaiting, 1, 'only one node waits for the writer lock')

    await writer.query('ROLLBACK')
    t.strictSame(await readNumbers(client, 3), [1, 2, 3])
    await until(() => backlogs().every((backlog) => backlog === 0))
  })

  await t.test('lets one node sweep', async (t) => {
    const pool = await createDatabase(t, server)
    await (await startEngine(t, postgresEngine(pool))).log.append('topic', Uint8Array.of(1), keep)
    await pool.query('UPDATE websock.topics SET sweep_at = 0')
    await (await begin(t, pool)).query('SELECT FROM websock.engine FOR UPDATE')
    const sweeps: Statement[] = []
    const spied = spyOn(t, pool, (statement) => {
      if (statement.text.includes('.sweep()')) sweeps.push(statement)
    })

    await Promise.all([1, 2, 3].map(() => startEngine(t, postgresEngine(spied))))

    await until(() => sweeps.filter(({ result }) => result !== undefined).length >= 2)
    t.ok(await countWaiting(pool) <= 1, 'only one node waits for the writer lock')
  })

  await t.test('releases the lock although a node does not read its replay', async (t) => {
    const pool = await createDatabase(t, server)
    let stalled: Client | undefined
    const { log } = await startEngine(t, postgresEngine(spyOn(t, pool, ({ text, client }) => {
      if (stalled !== undefined || !text.includes('.read(')) return
      stalled = client
      client.connection.stream.pause()
    })))
    await log.append('large', Buffer.alloc(1_000_000), keep)

    // The first read creates its topic, and the others return more than a socket buffers.
    const topics = ['new', ...Array<string>(12).fill('large')]
    const pages = Promise.all(topics.map((topic) => log.read(topic, undefined, 1)))

    await until(async () => (await pool.query('TABLE websock.topics')).rowCount === 2)
    await t.resolves(pool.query('SELECT FROM websock.engine FOR UPDATE NOWAIT'))
    stalled?.connection.stream.resume()
    t.strictSame((await pages).map(({ entries }) => entries[0]?.payload.length),
      [undefined, ...Array(12).fill(1_000_000)])
  })

  await t.test('returns the ids of a large append only after its commit', async (t) => {
    const pool = await createDatabase(t, server)
    const appends: Statement[] = []
    const node = await startEngine(t, postgresEngine(spyOn(t, pool, (statement) => {
      if (statement.text.includes('.append(')) appends.push(statement)
    })))
    const log = node.log as Required<EngineLog>
    const messages = Array.from({ length: 1_000 }, (_, number) =>
      ({ number, payload: Uint8Array.of() }))

    const added = await log.appendOnce('topic', 'node', messages, { ...keep, messages: 1_000 })

    const { entries } = await log.read('topic', undefined, 1_000)
    t.strictSame(added, entries.map(({ id }) => ({ id, isNew: true })))
    t.equal(appends.length, 1)
    t.ok(JSON.stringify(appends[0]?.result?.rows).length < 1_000)
  })
})

async function countWaiting (pool: Pool): Promise<number> {
  const { rows } = await pool.query(`SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE datname = current_database() AND NOT granted`)
  return rows.length
}
