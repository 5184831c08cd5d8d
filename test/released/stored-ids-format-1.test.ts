import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient, RESP_TYPES } from 'redis'
import t, { type Test } from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { topic, type Engine, type KeptTopic } from '../../src/index.ts'
import { createFolder, REDIS, startBroker } from '../helpers/brokers.ts'
import { DATABASES } from '../helpers/brokers/sqlite.ts'
import type { Teardown } from '../helpers/server.ts'
import stored from './stored/0.4.0-ids/clients.json' with { type: 'json' }
import { ageSqliteFile, follow, next, startFollowing, type Message } from './stored-helpers.ts'

// stored/0.4.0-ids/ holds history and idempotency ids written by 0.4.0: a SQLite file, and a Redis
// dump with the keys of a default engine and of a sharded engine with a prefix. clients.json has
// the time of writing, the expiry of each key, and the positions before and after each message.

interface StoredTopic {
  readonly name: string
  readonly keep: KeptTopic['keep']
  readonly messages: readonly Message[]
  /** `ids[n]` is the idempotency id of `messages[n]`, if it has one. */
  readonly ids: ReadonlyArray<string | string[] | undefined>
}

const FOLDER = join(import.meta.dirname, 'stored/0.4.0-ids')
const WEEK = 7 * 24 * 60 * 60_000
const keep = { messages: 100, ms: WEEK }
const numbered = (count: number, fields = {}): Message[] =>
  Array.from({ length: count }, (_, i) => ({ event: 'said', n: i + 1, ...fields }))

const TOPICS: readonly StoredTopic[] = [
  {
    name: 'plain',
    keep,
    messages: numbered(5),
    ids: ['a1', ['ann', '17'], undefined, ['ann1', '7'], 'x'.repeat(128)]
  },
  {
    name: 'räume/ünïcode 😀 {a tag} x\n*',
    keep,
    messages: numbered(2, { text: 'é😀\0' }),
    ids: ['a1', ['zoë 😀', 'a b\n']]
  },
  {
    name: 'values',
    keep,
    messages: [
      { event: 'bytes', data: new Uint8Array([0, 255, 10, 13]), buffer: Buffer.from([1, 2, 0]) },
      {
        event: 'values',
        at: new Date(0),
        map: new Map([[1, { a: new Set([1]) }]]),
        nan: NaN,
        inf: -Infinity,
        none: undefined
      },
      { event: 'text', long: 'x'.repeat(70_000) }
    ],
    ids: [undefined, 'values']
  },
  // The first three ids have outlived their messages.
  {
    name: 'only three',
    keep: { ...keep, messages: 3 },
    messages: numbered(6),
    ids: ['1', '2', '3', '4', '5', '6']
  },
  {
    name: 'another field }',
    keep: { ...keep, messages: 10, field: 'at' },
    messages: numbered(2),
    ids: []
  },
  { name: 'silent', keep: { ...keep, messages: 10 }, messages: [], ids: [] }
]
const topics = TOPICS.map(({ name, keep }) => topic<{ Message: Message }>(name, { keep }))

for (const [store, options] of [
  ['redis', {}],
  ['sharded', { prefix: 'präfix:', sharded: true }]
] as const) {
  void t.test(`opens the Redis history and ids of 0.4.0 (${store})`, async (t) => {
    const redis = await startBroker(t, REDIS, (folder) =>
      copyFile(join(FOLDER, 'dump.rdb'), join(folder, 'dump.rdb')))
    const url = `redis://127.0.0.1:${redis.port}`
    const shift = await ageRedisKeys(t, url)
    const positions = stored.positions[store].map((ofTopic) => ofTopic.map(shift))
    await checkStore(t, () => redisEngine(createClient({ url }), options), positions)
  })
}

for (const [name, Database] of DATABASES) {
  void t.test(`opens the SQLite history and ids of 0.4.0 (${name})`, async (t) => {
    const folder = createFolder(t)
    await copyFile(join(FOLDER, 'log.db'), join(folder, 'log.db'))
    ageSqliteFile(Database!, join(folder, 'log.db'), stored.savedAt)
    await checkStore(t, () => localEngine(folder, { Database }), stored.positions.sqlite)
  })
}

async function checkStore (
  t: Test, createEngine: () => Engine, positions: ReadonlyArray<readonly string[]>
): Promise<void> {
  let server = await startFollowing(t, createEngine(), topics)
  const histories = TOPICS.map(({ keep, messages }, i) => messages.map((message, n): Message =>
    ({ ...message, [keep.field ?? 'position']: positions[i]![n + 1] })))

  /** Reconnects from the position after `count` messages of a topic, and checks the replay. */
  async function checkReplay (t: Test, i: number, count: number): Promise<void> {
    const { name, keep } = TOPICS[i]!
    const history = histories[i]!
    const recovered = history.length - count <= keep.messages
    const client = await follow(t, server, i, positions[i]![count])
    t.match(await next(client), { recovered }, `${JSON.stringify(name)} after ${count} messages`)
    // A client that cannot recover receives the last two messages.
    for (const message of history.slice(recovered ? count : -2)) {
      t.strictSame(await next(client), message)
    }
  }

  await t.test('replays from every stored position', async (t) => {
    for (const [i, { messages }] of TOPICS.entries()) {
      for (let count = 0; count <= messages.length; count++) await checkReplay(t, i, count)
    }
  })

  await t.test('resolves a repeated id with the position of the first message', async (t) => {
    for (const [i, { messages, ids }] of TOPICS.entries()) {
      for (const [n, id] of ids.entries()) {
        if (id === undefined) continue
        const position = await server.app.websock.broadcast(topics[i]!, messages[n]!, { id })
        t.equal(position, positions[i]![n + 1])
      }
    }
  })

  await t.test('appends a new message directly after the stored ones', async (t) => {
    for (const [i, { keep, messages }] of TOPICS.entries()) {
      const message = { event: 'new' }
      const position = await server.app.websock.broadcast(topics[i]!, message, { id: 'new' })
      histories[i]!.push({ ...message, [keep.field ?? 'position']: position })
      await checkReplay(t, i, messages.length)
    }
  })

  await server.app.close()
  server = await startFollowing(t, createEngine(), topics)
  await t.test('replays old and new messages after a restart', async (t) => {
    for (const [i, { keep }] of TOPICS.entries()) {
      await checkReplay(t, i, Math.max(0, histories[i]!.length - keep.messages))
    }
  })
}

/**
 * Shifts all times in Redis by the age of the dump, so that nothing has expired. Entry ids begin
 * with a time in microseconds. Returns a function that shifts the id in a position likewise.
 */
async function ageRedisKeys (t: Teardown, url: string): Promise<(position: string) => string> {
  const client = createClient({ url })
  t.teardown(() => { client.destroy() })
  await client.connect()
  const buffers = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer })
  const age = BigInt(Date.now() - stored.savedAt) * 1000n
  const shift = (text: unknown): string =>
    String(text).replace(/(?<=^|[ .])\d{16}(?=-\d)/g, (time) => `${BigInt(time) + age}`)
  for (const [key, ttl] of Object.entries(stored.ttls)) {
    if (await client.type(key) === 'string') {
      await client.set(key, shift(await client.get(key)))
    } else {
      const entries = await buffers.sendCommand(['XRANGE', key, '-', '+']) as
        unknown as Array<[id: Buffer, fields: [Buffer, previous: Buffer, Buffer, payload: Buffer]]>
      await client.del(key)
      for (const [id, [p, previous, m, payload]] of entries) {
        await client.sendCommand(['XADD', key, shift(id), p, shift(previous), m, payload])
      }
    }
    if (ttl > 0) await client.pExpire(key, ttl)
  }
  return shift
}
