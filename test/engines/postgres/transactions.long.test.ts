import { types, type Pool } from 'pg'
import t, { type Test } from 'tap'
import { encodeBroadcast, postgresSchema } from '../../../src/engines/postgres-engine.ts'
import { topic } from '../../../src/index.ts'
import { createDatabase, startPostgres } from '../../helpers/brokers/postgres.ts'
import { begin, broadcastInSql, startPostgresRooms } from '../../helpers/brokers/postgres-rooms.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { readNumbers, join, keep, room, type RoomMessage } from '../../helpers/pubsub/kept-rooms.ts'
import { watchProcess } from '../../helpers/until.ts'

const MAX_MESSAGE_BYTES = 1024 * 1024 - 120
const MAX_DEPTH = 2_000

void t.test('broadcasts in transactions', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)

  /** Starts a node on a new database, with a client in the room `a`. */
  async function setUp (t: Test) {
    const pool = await createDatabase(t, server)
    const node = await startPostgresRooms(t, pool)
    return { pool, node, client: await join(t, node, '/rooms/a') }
  }

  await t.test('delivers a message when its transaction commits, and not before', async (t) => {
    const { pool, client } = await setUp(t)
    const transaction = await begin(t, pool)
    await broadcastInSql(transaction, 1)
    // This one passes the open transaction, although its row has the higher number.
    await broadcastInSql(pool, 2)
    t.strictSame(await readNumbers(client, 1), [2])
    await transaction.query('COMMIT')
    t.strictSame(await readNumbers(client, 1), [1])
  })

  await t.test('delivers nothing that was rolled back, entirely or to a savepoint', async (t) => {
    const { pool, client } = await setUp(t)
    const transaction = await begin(t, pool)
    await broadcastInSql(transaction, 1)
    await transaction.query('ROLLBACK; BEGIN')
    await broadcastInSql(transaction, 2)
    await transaction.query('SAVEPOINT before_three')
    await broadcastInSql(transaction, 3)
    await transaction.query('ROLLBACK TO before_three')
    await broadcastInSql(transaction, 4)
    await transaction.query('COMMIT')
    t.strictSame(await readNumbers(client, 2), [2, 4])
  })

  await t.test('lets concurrent serializable transactions broadcast on one topic', async (t) => {
    const { pool, client } = await setUp(t)
    const first = await begin(t, pool, 'ISOLATION LEVEL SERIALIZABLE')
    const second = await begin(t, pool, 'ISOLATION LEVEL SERIALIZABLE')
    await broadcastInSql(first, 1)
    await broadcastInSql(second, 2)
    await first.query('COMMIT')
    await readNumbers(client, 1)
    await broadcastInSql(second, 3)
    await second.query('COMMIT')
    t.strictSame(await readNumbers(client, 2), [2, 3])
  })

  await t.test('keeps the order of a transaction that is relayed in several batches', async (t) => {
    const pool = await createDatabase(t, server)
    const [node] = await Promise.all([startPostgresRooms(t, pool), startPostgresRooms(t, pool)])
    const client = await join(t, node, '/rooms/many')
    await pool.query(`
      SELECT websock.broadcast('room many', message, 1000, 60000)
      FROM generate_series(0, 899) AS n, jsonb_build_object('event', 'said', 'n', n) AS message`)
    t.strictSame(await readNumbers(client, 900), [...Array(900).keys()])
  })

  await t.test('replays a message that was committed while no node was running', async (t) => {
    const { pool, node, client } = await setUp(t)
    await node.app.close()
    await broadcastInSql(pool, 1)
    const restarted = await startPostgresRooms(t, pool)
    const returned = await join(t, restarted, `/rooms/a?since=${client.joined.position}`)
    t.equal(returned.joined.recovered, true)
    t.strictSame(await readNumbers(returned, 1), [1])
  })

  await t.test('deduplicates an id among a node, encodeBroadcast and plain SQL', async (t) => {
    const { pool, node, client } = await setUp(t)
    const id = 'zoë 😀 "\\\n\u0001'
    await node.broadcastOnce(1, id)
    await broadcastInSql(pool, 2, { id })
    await sayInPlainSql(pool, { event: 'said', n: 3 }, id)
    await broadcastInSql(pool, 4)
    t.strictSame(await readNumbers(client, 2), [1, 4])
  })

  await t.test('treats an empty id as no id, and warns about it in JavaScript', async (t) => {
    const { pool, client } = await setUp(t)
    const warnings = watchProcess(t, 'warning')
    for (const n of [1, 2]) await sayInPlainSql(pool, { event: 'said', n }, '')
    for (const n of [3, 4]) await broadcastInSql(pool, n, { id: '' })
    t.strictSame(await readNumbers(client, 4), [1, 2, 3, 4])
    t.match(warnings, [{ message: /null or empty, so it is not deduplicated/ }])
  })

  await t.test('carries topic names and messages that look like SQL as data', async (t) => {
    const { pool, node } = await setUp(t)
    const text = "'); DROP SCHEMA websock CASCADE; -- $$ @schema@ \\ 😀"
    const client = await join(t, node, `/rooms/${encodeURIComponent(text)}`)
    const message = { event: 'said', n: 1, text } as const
    await pool.query('SELECT websock.broadcast($1, $2, 10, 60000)', [room(text).name, message])
    await pool.query('SELECT websock.broadcast($1)', [encodeBroadcast(room(text), message)])
    t.hasStrict([await client.nextJson(), await client.nextJson()], [message, message])
  })

  await t.test('delivers a message of the maximum size', async (t) => {
    const { pool, client } = await setUp(t)
    const envelopeBytes = 8
    const padding = JSON.stringify({ event: 'said', n: 1, text: '' }).length + envelopeBytes
    const message = { event: 'said', n: 1, text: 'x'.repeat(MAX_MESSAGE_BYTES - padding) } as const
    await pool.query('SELECT websock.broadcast($1)', [encodeBroadcast(room('a'), message)])
    t.ok((await client.nextJson<typeof message>()).text === message.text)
    t.throws(() => encodeBroadcast(room('a'), { ...message, text: `${message.text}x` }), {
      code: 'FST_WEBSOCK_UNSENDABLE'
    })
  })

  await t.test('delivers a message from SQL of the maximum depth', async (t) => {
    const { pool, client } = await setUp(t)
    await sayInPlainSql(pool, nestedMessage(MAX_DEPTH))
    t.strictSame(await readNumbers(client, 1), [1])
  })

  await t.test('overrides a position that a message from SQL contains', async (t) => {
    const { pool, node, client } = await setUp(t)
    await sayInPlainSql(pool, { event: 'said', n: 1, position: 'forged' })
    const { position } = await client.nextJson<RoomMessage>()
    t.equal(position, (await join(t, node, '/rooms/a')).joined.position)
  })

  await t.test('skips a stored row that no node can decode, and delivers the next', async (t) => {
    const { pool, node, client } = await setUp(t)
    const valid = encodeBroadcast(room('a'), { event: 'said', n: 1 })
    await pool.query('SELECT websock.broadcast($1)', [valid.slice(0, -8)])
    await broadcastInSql(pool, 2)
    t.strictSame(await readNumbers(client, 1), [2])
    t.match(node.logs, [{ msg: /a kept message cannot be sent/ }])
  })

  await t.test('works when the application has replaced the type parsers of pg', async (t) => {
    for (const type of [types.builtins.BOOL, types.builtins.INT8, types.builtins.JSONB]) {
      const parser = types.getTypeParser(type)
      types.setTypeParser(type, () => 'replaced')
      t.teardown(() => types.setTypeParser(type, parser))
    }
    const { pool, node, client } = await setUp(t)
    await node.emit('a', 1)
    await broadcastInSql(pool, 2)
    t.strictSame(await readNumbers(client, 2), [1, 2])
  })

  await t.test('rejects invalid arguments in SQL, and stores nothing', async (t) => {
    const pool = await createDatabase(t, server)
    await pool.query(postgresSchema())
    const encoded = encodeBroadcast(room('a'), { event: 'said', n: 1 })
    const cases: Array<[args: unknown[], message: RegExp]> = [
      [['', {}, 10, 1000], /the topic must have 1 to 1024 characters/],
      [[null, {}, 10, 1000], /the topic must have/],
      [['x'.repeat(1025), {}, 10, 1000], /the topic must have/],
      [['a', '[1]', 10, 1000], /must be a JSON object, got array/],
      [['a', null, 10, 1000], /must be a JSON object, got NULL/],
      [['a', '{"a":[{"__proto__":1}]}', 10, 1000], /must not contain the key __proto__/],
      [['a', '{"constructor":{"prototype":1}}', 10, 1000], /must not contain the key/],
      [['a', { text: 'x'.repeat(MAX_MESSAGE_BYTES) }, 10, 1000], /the limit is 1048456: split it/],
      [['a', nestedMessage(MAX_DEPTH + 1), 10, 1000], /nested in more than 2000 levels/],
      [['a', {}, 0, 1000], /keep_messages must be from 1 to 65536/],
      [['a', {}, null, 1000], /keep_messages must be/],
      [['a', {}, 10, 604_800_001], /keep_ms must be from 1 to 604800000/],
      [['a', {}, 10, 1000, 'x'.repeat(129)], /the id must have at most 128 characters/],
      [[null], /accepts only the result of encodeBroadcast/],
      [['{"event":"said"}'], /accepts only the result/],
      [[encoded.slice(0, -1)], /accepts only the result/],
      [[encoded.replace(' 10 ', ' 0 ')], /keep_messages must be/]
    ]
    for (const [args, message] of cases) {
      const parameters = args.map((_, index) => `$${index + 1}`).join(', ')
      const call = pool.query(`SELECT websock.broadcast(${parameters})`, args)
      await t.rejects(call, { code: '22023', message }, `${message}`)
    }
    t.equal((await pool.query('SELECT FROM websock.pending')).rowCount, 0)
  })
})

void t.test('encodeBroadcast rejects what a kept topic cannot carry', async (t) => {
  const untyped = topic('untyped', { keep })
  const withoutRetention = topic('a', { keep: { ...keep, ms: 0 } })
  const cases: Array<[encode: () => string, code: string]> = [
    [() => encodeBroadcast(topic('plain') as never, {}), 'FST_WEBSOCK_INVALID_OPTION'],
    [() => encodeBroadcast(topic('', { keep }), {}), 'FST_WEBSOCK_INVALID_TOPIC'],
    [() => encodeBroadcast(withoutRetention, {}), 'FST_WEBSOCK_INVALID_OPTION'],
    [() => encodeBroadcast(untyped, 'text'), 'FST_WEBSOCK_UNSENDABLE'],
    [() => encodeBroadcast(untyped, { position: 'own' }), 'FST_WEBSOCK_UNSENDABLE'],
    [() => encodeBroadcast(untyped, {}, { id: 'x'.repeat(129) }), 'FST_WEBSOCK_INVALID_OPTION']
  ]
  for (const [encode, code] of cases) t.throws(encode, { code }, String(encode))
})

async function sayInPlainSql (pool: Pool, message: object, id?: string): Promise<void> {
  await pool.query("SELECT websock.broadcast('room a', $1, 10, 60000, $2)", [message, id])
}

/** Returns a message with a number inside `levels` levels of nesting, including its own. */
function nestedMessage (levels: number): object {
  let nested: unknown = 0
  for (let level = 1; level < levels; level++) nested = [nested]
  return { event: 'said', n: 1, nested }
}
