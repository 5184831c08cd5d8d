import Fastify from 'fastify'
import type { Pool } from 'pg'
import t from 'tap'
import { postgresEngine, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import websock, { typed, type EngineLog } from '../../../src/index.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { createDatabase, startPostgres } from '../../helpers/brokers/postgres.ts'
import { begin, broadcastInSql, startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { readNumbers, join, keep, room, send } from '../../helpers/pubsub/kept-rooms.ts'
import { until } from '../../helpers/until.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

void t.test('message history in PostgreSQL', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  await t.test('ws.append resolves with the position that another node delivers', async (t) => {
    const pool = await createDatabase(t, server)
    const writer = await startPostgresRooms(t, pool, {}, (app) => {
      app.get('/append', {
        schema: { websocket: { receive: typed<{ n: number }>(), send } },
        websocketHandler: {
          async handleIn ({ n }, _state, ws) {
            const position = await ws.append(room('a'), { event: 'said', n }, { id: `${n}` })
            return ws.push({ event: 'joined', recovered: true, position })
          }
        }
      })
    })
    const follower = await join(t, await startPostgresRooms(t, pool), '/rooms/a')
    const client = await connect(t, writer.url('/append'))
    const { position } = await client.askJson<{ position: string }>({ n: 1 })
    t.strictSame(await follower.nextJson(), { event: 'said', n: 1, position })
  })

  await t.test('clearHistory deletes stored and pending messages, but not their ids', async (t) => {
    const pool = await createDatabase(t, server)
    const node = await startPostgresRooms(t, pool, { pollMs: 60_000 })
    const position = await node.broadcastOnce(1, 'stored')
    await broadcastInSql(pool, 2, { id: 'pending' })

    await node.app.websock.clearHistory(room('a'))

    await node.broadcastOnce(1, 'stored')
    await node.broadcastOnce(2, 'pending')
    t.strictSame(await countRows(pool, 'entries', 'pending'), [0, 0])
    t.equal((await join(t, node, `/rooms/a?since=${position}`)).joined.recovered, false)
  })

  await t.test('stores the message of a worker that closes without waiting', async (t) => {
    const pool = await createDatabase(t, server)
    const worker = Fastify()
    await worker.register(websock, { engine: postgresEngine(pool) })
    void worker.websock.broadcast(room('a'), { event: 'said', n: 1 })
    await worker.close()
    const client = await join(t, await startPostgresRooms(t, pool), '/rooms/a?last=1')
    t.strictSame(await readNumbers(client, 1), [1])
  })

  await t.test('delivers equal large messages of one batch intact', async (t) => {
    const node = await startEngine(t, postgresEngine(await createDatabase(t, server)))
    await node.subscribe('one', 'two')
    const payload = Buffer.alloc(30_000, 'x')
    await Promise.all(['one', 'two'].map((topic) => node.log.append(topic, payload, keep)))
    await node.receives(2)
    t.ok(node.received.every((each) => payload.equals(each.payload.subarray(-payload.length))))
  })

  await t.test('keeps the age of the entries that it relinks', async (t) => {
    const pool = await createDatabase(t, server)
    const log = (await startEngine(t, postgresEngine(pool))).log as Required<EngineLog>
    const id = await log.append('topic', Uint8Array.of(1), keep)
    await advanceTime(pool, 30_000)
    await log.relink('topic', `${parseInt(id) + 1}-lost`)
    const [entry] = (await log.read('topic', undefined, 1)).entries
    t.not(entry?.id, id)
    t.ok((entry?.ageMs ?? 0) >= 30_000)
  })

  await t.test('lost deletes the entries of a log that has skipped an id', async (t) => {
    const pool = await createDatabase(t, server)
    const { log } = await startEngine(t, postgresEngine(pool))
    const id = await log.append('topic', Uint8Array.of(1), keep)
    await log.lost('topic', `${parseInt(id)}-other`)
    t.not((await log.read('topic', undefined, 1)).newest, id)
    t.strictSame(await countRows(pool, 'entries'), [0])
  })

  await t.test('keeps all ids for two minutes, and the newest 1,000 for keep.ms', async (t) => {
    const pool = await createDatabase(t, server)
    const log = (await startEngine(t, postgresEngine(pool))).log as Required<EngineLog>
    const messages = Array.from({ length: 6_100 }, (_, number) =>
      ({ number, mark: `${number}`.padStart(22, '0'), payload: Uint8Array.of() }))
    await log.appendOnce('topic', 'node', messages, { messages: 10, ms: HOUR_MS })

    await sweepAfter(pool, MINUTE_MS + 1_000)
    t.strictSame(await countRows(pool, 'marks'), [6_100])
    await sweepAfter(pool, MINUTE_MS)
    t.strictSame(await countRows(pool, 'marks'), [1_000])
    const [retried] = await log.appendOnce('topic', 'other', messages.slice(-1_000), {
      messages: 10, ms: HOUR_MS
    })
    t.equal(retried?.isNew, false)
    await sweepAfter(pool, HOUR_MS)
    t.strictSame(await countRows(pool, 'marks'), [0])
  })

  await t.test("looks up an id without scanning the topic's other ids", async (t) => {
    const pool = await createDatabase(t, server)
    // Statistics that say that no topic has many ids.
    await pool.query(postgresSchema())
    await pool.query('VACUUM ANALYZE websock.marks')
    const transaction = await begin(t, pool)
    await transaction.query(`
      SET LOCAL enable_seqscan = off;
      SELECT websock.open_channel();
      SELECT websock.broadcast('busy', '{}', 10, 60000, n::text) FROM generate_series(1, 500) AS n;
      SELECT websock.relay()`)
    const { rows: [{ visited }] } = await transaction.query(`
      SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid))::int AS visited
      FROM pg_index WHERE indrelid = 'websock.marks'::regclass`)
    t.ok(visited <= 500, `${visited} index entries were visited`)
  })

  await t.test('deletes expired rows in the background, and an unused topic last', async (t) => {
    const pool = await createDatabase(t, server)
    const node = await startPostgresRooms(t, pool)
    await node.broadcastOnce(1, 'id')
    await node.app.close()
    await advanceTime(pool, 3 * MINUTE_MS)

    // A node sweeps when it has connected.
    await startEngine(t, postgresEngine(pool))

    await until(async () => (await countRows(pool, 'entries'))[0] === 0)
    t.strictSame(await countRows(pool, 'marks', 'senders', 'topics'), [0, 0, 1])
    await sweepAfter(pool, 24 * HOUR_MS)
    t.strictSame(await countRows(pool, 'topics'), [0])
  })
})

async function countRows (pool: Pool, ...tables: string[]): Promise<Array<number | null>> {
  return Promise.all(tables.map(async (table) =>
    (await pool.query(`SELECT FROM websock.${table}`)).rowCount))
}

/** Makes all stored rows older, because the database's clock cannot be faked. */
async function advanceTime (pool: Pool, ms: number): Promise<void> {
  await pool.query(`
    UPDATE websock.topics SET used_at = used_at - ${ms}, sweep_at = sweep_at - ${ms};
    UPDATE websock.entries SET added_at = added_at - ${ms};
    UPDATE websock.marks SET added_at = added_at - ${ms};
    UPDATE websock.senders SET used_at = used_at - ${ms}`)
}

async function sweepAfter (pool: Pool, ms: number): Promise<void> {
  await advanceTime(pool, ms)
  await until(async () => !(await pool.query('SELECT websock.sweep()')).rows[0].sweep)
}
