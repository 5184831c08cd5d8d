import v8 from 'node:v8'
import { typed, type Engine, type KeptTopic } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { startServer, type Teardown, type TestServer } from '../helpers/server.ts'
import type { SqliteClass } from '../helpers/sqlite.ts'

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
