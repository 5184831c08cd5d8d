import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient, RESP_TYPES } from 'redis'
import t, { type Test } from 'tap'
import { localEngine } from '../../src/engines/local-engine.ts'
import { redisEngine, type RedisEngineOptions } from '../../src/engines/redis-engine.ts'
import { topic, type KeptTopic } from '../../src/index.ts'
import { createFolder, REDIS, startBroker } from '../helpers/brokers.ts'
import { DATABASES } from '../helpers/brokers/sqlite.ts'
import type { Teardown, TestServer } from '../helpers/server.ts'
import stored from './stored/0.3.0.json' with { type: 'json' }
import storedInFile from './stored/0.4.0.json' with { type: 'json' }
import { ageSqliteFile, follow, next, startFollowing, type Message } from './stored-helpers.ts'

// stored/0.3.0.rdb is a Redis with kept topics that 0.3.0 has written. Its keys have no expiry, so
// that it can be loaded at any time. stored/0.3.0.json has the time of writing, the expiry of each
// key in ms, and for each topic the positions that a client had before and after each message.
// stored/0.4.0.db is a SQLite file of 0.4.0 with the same topics, as far as they are `plain`. Each
// message has the id ['stored', its index].

interface Written {
  readonly engine: keyof typeof ENGINES
  readonly name: string
  readonly keep: KeptTopic['keep']
  readonly messages: readonly Message[]
  /** How many of the newest messages had not expired. */
  readonly unexpired: number
}

const ENGINES: Record<'plain' | 'prefix' | 'sharded', RedisEngineOptions> = {
  plain: {},
  prefix: { prefix: 'mein {präfix}:' },
  sharded: { prefix: 'sharded:', sharded: true }
}
const WEEK = 7 * 24 * 60 * 60_000
const keep = { messages: 100, ms: WEEK }
const say = (count: number, more: (i: number) => object = () => ({})): Message[] =>
  Array.from({ length: count }, (_, i) => ({ event: 'said', n: i + 1, ...more(i) }))

const ten = { messages: 10, ms: WEEK }
const VALUES: Message[] = [
  { event: 'bytes', data: new Uint8Array([0, 255, 10, 13]), buffer: Buffer.from([1, 2, 0]) },
  {
    event: 'values',
    at: new Date(0),
    map: new Map([[1, { a: new Set([1]) }]]),
    nan: NaN,
    inf: -Infinity,
    none: undefined
  },
  { event: 'text', nul: '\0s', long: 'x'.repeat(70_000) }
]

/** In the order of the positions. The first is tested first: its last message expires in 20 s. */
const TOPICS: readonly Written[] = ([
  ['plain', 'half expired', { ...ten, ms: 30_000 }, say(3), 1],
  ['plain', 'plain', keep, say(5), 5],
  ['plain', 'räume/ünïcode 😀 {a tag} x\n*', keep, say(3, (i) => ({ text: `é😀${i}\0` })), 3],
  ['plain', 'binary', keep, VALUES, 3],
  ['plain', 'only three', { ...ten, messages: 3 }, say(6), 3],
  ['plain', 'expired', { ...ten, ms: 1500 }, say(3), 0],
  ['plain', 'another field', { ...ten, field: 'at' }, say(2), 2],
  ['plain', 'silent', ten, [], 0],
  ['prefix', 'plain', keep, say(2, () => ({ other: true })), 2],
  ['sharded', 'plain', keep, say(4, () => ({ sharded: true })), 4],
  ['sharded', 'ö {x} y', { ...ten, messages: 2 }, say(4), 2]
] as const).map(([engine, name, keep, messages, unexpired]) =>
  ({ engine, name, keep, messages, unexpired }))
const topics = TOPICS.map(({ name, keep }) => topic<{ Message: Message }>(name, { keep }))

void t.test('clients continue from each position in a Redis that 0.3.0 has written', async (t) => {
  const redis = await startBroker(t, REDIS, (folder) =>
    copyFile(join(import.meta.dirname, 'stored/0.3.0.rdb'), join(folder, 'dump.rdb')))
  const url = `redis://127.0.0.1:${redis.port}`
  const servers = new Map<string, TestServer>()
  for (const [name, options] of Object.entries(ENGINES)) {
    const engine = redisEngine(createClient({ url }), options)
    servers.set(name, await startFollowing(t, engine, topics))
  }
  const move = await moveTimes(t, url)
  await continueAll(t, servers, stored.positions.map((positions) => positions.map(move)))
})

for (const [name, Database] of DATABASES) {
  void t.test(`clients continue from each position in a file of 0.4.0, with ${name}`, async (t) => {
    const folder = createFolder(t)
    await copyFile(join(import.meta.dirname, 'stored/0.4.0.db'), join(folder, 'log.db'))
    ageSqliteFile(Database!, join(folder, 'log.db'), storedInFile.savedAt)
    const server = await startFollowing(t, localEngine(folder, { Database }), topics)
    const { websock } = server.app
    const positions = storedInFile.positions[1] as string[]
    const again = positions.slice(1).map((_, n) =>
      websock.broadcast(topics[1]!, { event: 'again' }, { id: ['stored', `${n}`] }))
    t.strictSame(await Promise.all(again), positions.slice(1), 'repeated ids are deduplicated')
    await continueAll(t, new Map([['plain', server]]), storedInFile.positions)
  })
}

/** `stored`: for each topic the positions before and after each message. */
async function continueAll (
  t: Test, servers: ReadonlyMap<string, TestServer>, stored: ReadonlyArray<readonly string[]>
): Promise<void> {
  for (const [i, { engine, name, keep, messages, unexpired }] of TOPICS.entries()) {
    const server = servers.get(engine)
    if (server === undefined) continue
    await t.test(`${engine}: ${JSON.stringify(name)}`, async (t) => {
      const field = keep.field ?? 'position'
      const positions = stored[i] ?? []
      const numbered = messages.map((message, n) => ({ ...message, [field]: positions[n + 1] }))
      const clients = await Promise.all(positions.map(async (since, after) => {
        const client = await follow(t, server, i, since)
        const missed = messages.length - after
        // A client that cannot recover receives the last two messages.
        const recovered = missed <= unexpired
        t.match(await next(client), { event: 'joined', recovered }, `after message ${after}`)
        const first = recovered ? after : messages.length - Math.min(2, unexpired)
        for (const message of numbered.slice(first)) t.strictSame(await next(client), message)
        return client
      }))
      const position = await server.app.websock.broadcast(topics[i]!, { event: 'new' })
      const added = { event: 'new', [field]: position }
      for (const client of clients) {
        t.strictSame(await next(client), added, 'no other message arrives')
      }
      const late = await follow(t, server, i, positions.at(-1))
      t.match(await next(late), { event: 'joined', recovered: true })
      t.strictSame(await next(late), added, 'a new message continues the log')
    })
  }
}

/**
 * Shifts all times in Redis by the age of the dump. Entry ids begin with a time in microseconds.
 * Returns a function that shifts the id in a position likewise.
 */
async function moveTimes (t: Teardown, url: string): Promise<(position: string) => string> {
  const client = createClient({ url })
  t.teardown(() => { client.destroy() })
  await client.connect()
  const buffers = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer })
  const age = BigInt(Date.now() - stored.savedAt) * 1000n
  const move = (id: string): string => id.replace(/^\d+/, (time) => `${BigInt(time) + age}`)
  for (const [key, ttl] of Object.entries(stored.ttls)) {
    const newest = key.endsWith(':newest') && await client.get(key)
    if (newest) {
      await client.set(key, move(newest))
    } else {
      const entries = await buffers.sendCommand(['XRANGE', key, '-', '+']) as
        unknown as Array<[id: Buffer, fields: [Buffer, previous: Buffer, Buffer, payload: Buffer]]>
      await client.del(key)
      for (const [id, [p, previous, m, payload]] of entries) {
        await client.sendCommand(['XADD', key, move(`${id}`), p, move(`${previous}`), m, payload])
      }
    }
    await client.pExpire(key, ttl)
  }
  return (position) => position.replace(/(?<=\.)\d+/, move)
}
