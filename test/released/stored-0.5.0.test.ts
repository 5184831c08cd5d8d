import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { topic, type Engine, type KeptTopic } from '../../src/index.ts'
import { createFolder, REDIS, startBroker } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { createPool, startPostgres, type PostgresServer } from '../helpers/postgres.ts'
import { connectAdmin } from '../helpers/redis-clients.ts'
import type { TestServer } from '../helpers/server.ts'
import { DATABASES, skipWithoutSqlite } from '../helpers/sqlite.ts'
import {
  agePostgres, ageRedis, ageSqliteFile, follow, next, shiftRedisTimes, startFollowing, type Message
} from './stored-helpers.ts'
import stored from './stored/0.5.0/clients.json'
import { ENCODED, PENDING, TOPICS, WEEK_MS, type StoredTopic } from './stored/0.5.0/topics.ts'

// stored/0.5.0 has the same topics in a SQLite file, in PostgreSQL, and twice in one Redis.

const FOLDER = join(__dirname, 'stored/0.5.0')
const AGE_MS = Date.now() - stored.savedAt
const KEPT = TOPICS.map(({ name, keep }) => topic<{ Message: Message }>(name, { keep }))
const ORDERS = TOPICS.findIndex(({ name }) => name === 'orders')
const REDIS_OPTIONS = { redis: {}, sharded: { prefix: 'präfix:', sharded: true } }

void t.test('the SQLite file of 0.5.0', { skip: skipWithoutSqlite }, async (t) => {
  t.ok(DATABASES.size > 0)
  for (const [name, Database] of DATABASES) {
    await t.test(name, async (t) => {
      const folder = createFolder(t)
      await copyFile(join(FOLDER, 'log.db'), join(folder, 'log.db'))
      ageSqliteFile(Database, join(folder, 'log.db'), stored.savedAt)
      await checkStore(t, () => localEngine(folder, { Database }), stored.positions.sqlite)
    })
  }
})

void t.test('the Redis of 0.5.0', { skip: skipWithout('redis-server') }, async (t) => {
  const { port } = await startBroker(t, REDIS, (folder) =>
    copyFile(join(FOLDER, 'dump.rdb'), join(folder, 'dump.rdb')))
  const admin = await connectAdmin(t, port)
  const keys = await admin.ask<string[]>('KEYS', '*')
  await ageRedis(admin, Object.fromEntries(keys.map((key) => [key, WEEK_MS])), AGE_MS)
  for (const store of ['redis', 'sharded'] as const) {
    const createEngine = () =>
      redisEngine(createClient({ url: `redis://127.0.0.1:${port}` }), REDIS_OPTIONS[store])
    const positions = stored.positions[store].map((positions) =>
      positions.map((position) => shiftRedisTimes(position, AGE_MS)))
    await t.test(store, (t) => checkStore(t, createEngine, positions))
  }
})

void t.test('the PostgreSQL schema of 0.5.0', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)
  await postgres.run('psql', '-Xq', '--set=ON_ERROR_STOP=1', `--file=${join(FOLDER, 'dump.sql')}`)
  await agePostgres(postgres, stored.savedAt)
  const pool = createPool(t, postgres.port)
  const createEngine = () => postgresEngine(pool)

  const relayed = await checkOutbox(t, postgres, createEngine())

  const messages = [...PENDING.map(({ message }) => message), ENCODED]
  const orders = TOPICS[ORDERS]!
  const topics = TOPICS.with(ORDERS, {
    ...orders,
    messages: [...orders.messages, ...messages],
    ids: [...orders.ids, ...PENDING.map(({ id }) => id)]
  })
  const { postgres: positions } = stored.positions
  const ordersPositions = [...positions[ORDERS]!, ...relayed]
  await checkStore(t, createEngine, positions.with(ORDERS, ordersPositions), topics)
})

/** Expects the pending rows, then a stored result of `encodeBroadcast`. Returns their positions. */
async function checkOutbox (t: Test, postgres: PostgresServer, engine: Engine): Promise<string[]> {
  const server = await startFollowing(t, engine, KEPT)
  const client = await follow(t, server, ORDERS, stored.positions.postgres[ORDERS]?.at(-1))
  t.match(await next(client), { recovered: true })
  await postgres.query('SELECT websock.broadcast($1)', stored.encoded)
  const positions: string[] = []
  for (const expected of [...PENDING.map(({ message }) => message), ENCODED]) {
    const { position, ...message } = await next(client) as Message
    t.strictSame(message, expected, `relays "${expected.event}"`)
    positions.push(position as string)
  }
  await server.app.close()
  return positions
}

/** Continues each topic of a store, restarts the app, and reads the old and new messages. */
async function checkStore (
  t: Test, createEngine: () => Engine, positions: readonly string[][], topics = TOPICS
): Promise<void> {
  const histories = topics.map((topic, index) => new History(index, topic, positions[index]!))
  const server = await startFollowing(t, createEngine(), KEPT)
  for (const history of histories) {
    await t.test(JSON.stringify(history.topic.name), async (t) => {
      for (const count of history.positions.keys()) await history.checkResuming(t, server, count)
      await history.checkRepeatedIds(t, server)
      await history.checkAppending(t, server)
    })
  }
  await server.app.close()

  const restarted = await startFollowing(t, createEngine(), KEPT)
  await t.test('after a restart', async (t) => {
    for (const history of histories) await history.checkResuming(t, restarted, history.expired)
  })
  await restarted.app.close()
}

/** The messages that one topic must have, with their positions. */
class History {
  readonly positions: string[]
  readonly #messages: Message[]
  readonly #kept: KeptTopic<Message>

  constructor (readonly index: number, readonly topic: StoredTopic, positions: readonly string[]) {
    this.positions = [...positions]
    this.#messages = [...topic.messages]
    this.#kept = KEPT[index]!
  }

  /** How many of the oldest messages exceed `keep.messages`. */
  get expired (): number {
    return Math.max(0, this.#messages.length - this.topic.keep.messages)
  }

  /** Follows from the position after `count` messages. */
  async checkResuming (t: Test, server: TestServer, count: number): Promise<void> {
    const { cleared, keep: { field = 'position' } } = this.topic
    const recovered = count >= this.expired && (cleared === undefined || count > cleared)
    const all = this.#messages.map((message, n) => ({ ...message, [field]: this.positions[n + 1] }))
    // A client that cannot recover receives the last two messages.
    const expected = recovered ? all.slice(count) : all.slice(cleared).slice(-2)

    const client = await follow(t, server, this.index, this.positions[count])

    t.match(await next(client), { event: 'joined', recovered }, `after message ${count}`)
    for (const message of expected) t.strictSame(await next(client), message)
    client.socket.terminate()
  }

  async checkRepeatedIds (t: Test, { app }: TestServer): Promise<void> {
    for (const [n, id] of this.topic.ids.entries()) {
      if (id === undefined) continue
      const position = await app.websock.broadcast(this.#kept, this.#messages[n]!, { id })
      t.equal(position, this.positions[n + 1], `the id of message ${n + 1} is known`)
    }
  }

  /** Expects a new message to directly follow the stored ones. */
  async checkAppending (t: Test, server: TestServer): Promise<void> {
    const message = { event: 'new' }
    const position = await server.app.websock.broadcast(this.#kept, message, { id: 'a new id' })
    this.#messages.push(message)
    this.positions.push(position!)
    await this.checkResuming(t, server, this.topic.messages.length)
  }
}
