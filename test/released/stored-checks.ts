import type { Test } from 'tap'
import { postgresEngine } from '../../src/engines/postgres-engine.ts'
import { topic, type Engine, type KeptTopic } from '../../src/index.ts'
import { createPool, type PostgresServer } from '../helpers/brokers/postgres.ts'
import type { TestServer } from '../helpers/server.ts'
import { ENCODED, PENDING, type StoredTopic } from './stored/0.5.0/topics.ts'
import { follow, next, startFollowing, type Message } from './stored-helpers.ts'

/** For each topic, the position before its first message and that of each message. */
type Positions = readonly string[][]

/**
 * Expects the pending rows of the outbox in the topic `orders`, and then `encoded`, a stored result
 * of `encodeBroadcast`. Continues all topics afterwards.
 */
export async function checkPostgres (
  t: Test,
  postgres: PostgresServer,
  topics: readonly StoredTopic[],
  positions: Positions,
  encoded: string
): Promise<void> {
  const pool = createPool(t, postgres.port)
  const index = topics.findIndex(({ name }) => name === 'orders')
  const orders = topics[index]!
  const ordersPositions = [...positions[index]!]
  const relayed = [...PENDING.map(({ message }) => message), ENCODED]

  const server = await startFollowing(t, postgresEngine(pool), [toKeptTopic(orders)])
  const client = await follow(t, server, 0, ordersPositions.at(-1))
  t.match(await next(client), { recovered: true })
  await postgres.query('SELECT websock.broadcast($1)', encoded)
  for (const expected of relayed) {
    const { position, ...message } = await next(client) as Message
    t.strictSame(message, expected, `relays "${expected.event}"`)
    ordersPositions.push(position as string)
  }
  await server.app.close()

  const updated = topics.with(index, {
    ...orders,
    messages: [...orders.messages, ...relayed],
    ids: [...orders.ids, ...PENDING.map(({ id }) => id)]
  })
  await checkStore(t, () => postgresEngine(pool), updated, positions.with(index, ordersPositions))
}

/** Continues each topic of a store, restarts the app, and reads the old and new messages. */
export async function checkStore (
  t: Test, createEngine: () => Engine, topics: readonly StoredTopic[], positions: Positions
): Promise<void> {
  const histories = topics.map((topic, index) => new History(index, topic, positions[index]!))
  const server = await startFollowing(t, createEngine(), topics.map(toKeptTopic))
  for (const history of histories) {
    await t.test(JSON.stringify(history.topic.name), async (t) => {
      for (const count of history.positions.keys()) await history.checkResuming(t, server, count)
      await history.checkRepeatedIds(t, server)
      await history.checkAppending(t, server)
    })
  }
  await server.app.close()

  const restarted = await startFollowing(t, createEngine(), topics.map(toKeptTopic))
  await t.test('after a restart', async (t) => {
    for (const history of histories) await history.checkResuming(t, restarted, history.expired)
  })
  await restarted.app.close()
}

export function toKeptTopic ({ name, keep }: StoredTopic): KeptTopic<Message> {
  return topic<{ Message: Message }>(name, { keep })
}

/** The messages that one topic must have, with their positions. */
class History {
  readonly index: number
  readonly topic: StoredTopic
  readonly positions: string[]
  readonly #messages: Message[]
  readonly #kept: KeptTopic<Message>

  constructor (index: number, topic: StoredTopic, positions: readonly string[]) {
    this.index = index
    this.topic = topic
    this.positions = [...positions]
    this.#messages = [...topic.messages]
    this.#kept = toKeptTopic(topic)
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
