import v8 from 'node:v8'
import { typed, type Engine, type KeptTopic } from '../../src/index.ts'
import type { PostgresServer } from '../helpers/brokers/postgres.ts'
import type { RedisAdmin } from '../helpers/brokers/redis-clients.ts'
import type { SqliteClass } from '../helpers/brokers/sqlite.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startServer, type Teardown, type TestServer } from '../helpers/server.ts'

export interface Message { readonly event: string, readonly [name: string]: unknown }

/** Starts an app whose route `/:i` follows `topics[i]`. Its codec preserves every stored type. */
export async function startFollowing (
  t: Teardown, engine: Engine, topics: ReadonlyArray<KeptTopic<Message>>
): Promise<TestServer> {
  const codec = {
    opcode: 'binary' as const,
    encode: (value: unknown) => v8.serialize(value),
    decode: (bytes: Uint8Array): unknown => v8.deserialize(bytes)
  }
  const server = await startServer(t, (app) => app.get('/:i', {
    schema: {
      params: typed<{ i: string }>(),
      querystring: typed<{ since: string }>(),
      websocket: { send: typed<Message>() }
    },
    websocketOptions: { codec, maxBufferedBytes: 10_000_000 },
    websocketHandler: {
      init: async ({ params, query }, ws) => ws.push({
        event: 'joined',
        ...await ws.follow(topics[Number(params.i)]!, query.since, { last: 2 })
      })
    }
  }), { websock: { engine } })
  await server.app.websock.engineReady()
  return server
}

export function follow (t: Teardown, server: TestServer, i: number, since = ''): Promise<Client> {
  return connect(t, server.url(`/${i}?${new URLSearchParams({ since })}`))
}

export async function next (client: Client): Promise<unknown> {
  return v8.deserialize(await client.next() as Buffer)
}

/** Shifts all times in a SQLite file by its age, so that nothing in it has expired. */
export function ageSqliteFile (Database: SqliteClass, path: string, savedAt: number): void {
  const database = new Database(path)
  const age = Date.now() - savedAt
  database.exec(`
    UPDATE topics SET usedAt = usedAt + ${age}, dueAt = dueAt + ${age};
    UPDATE entries SET at = at + ${age};
    UPDATE marks SET at = at + ${age};
    UPDATE senders SET at = at + ${age}`)
  database.close()
}

/** Shifts all times in the schema `websock` by its age, so that nothing in it has expired. */
export async function agePostgres (postgres: PostgresServer, savedAt: number): Promise<void> {
  const age = Date.now() - savedAt
  await postgres.query(`
    UPDATE websock.topics SET used_at = used_at + ${age}, sweep_at = sweep_at + ${age};
    UPDATE websock.entries SET added_at = added_at + ${age};
    UPDATE websock.marks SET added_at = added_at + ${age};
    UPDATE websock.senders SET used_at = used_at + ${age}`)
}

/** Shifts all times in the keys of `ttls` by the age of the dump, and restores their expiry. */
export async function ageRedis (
  admin: RedisAdmin, ttls: Readonly<Record<string, number>>, ageMs: number
): Promise<void> {
  const shift = (text: string): string => shiftRedisTimes(text, ageMs)
  for (const [key, ttl] of Object.entries(ttls)) {
    if (await admin.ask('TYPE', key) === 'string') {
      await admin.ask('SET', key, shift(await admin.ask<string>('GET', key)))
    } else {
      const entries = await admin.askBytes(['XRANGE', key, '-', '+']) as
        unknown as Array<[id: Buffer, fields: Buffer[]]>
      await admin.ask('DEL', key)
      for (const [id, fields] of entries) {
        const shifted = fields.map((field) =>
          Buffer.from(shift(field.toString('latin1')), 'latin1'))
        await admin.askBytes(['XADD', key, shift(String(id)), ...shifted])
      }
    }
    await admin.ask('PEXPIRE', key, `${ttl}`)
  }
}

/** Adds to each time in a value, an entry id or a position. Redis has them in microseconds. */
export function shiftRedisTimes (text: string, ageMs: number): string {
  const ageMicros = BigInt(ageMs) * 1000n
  return text.replace(/(?<=^|[ .])\d{16}(?=-|$)/g, (time) => `${BigInt(time) + ageMicros}`)
}
