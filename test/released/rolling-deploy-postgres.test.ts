import Fastify from 'fastify'
import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { readNumbers, type Joined } from '../helpers/kept-rooms.ts'
import { createDatabase, createPool, startPostgres } from '../helpers/postgres.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

// Nodes of an earlier release and of today's source share a schema.

const KEEP = { messages: 2_000, ms: 600_000 }
/** Exactly what the documentation of 0.5.0 to 1.2.1 tells operators to grant. */
const GRANTS_OF_0_5_0 = `
  GRANT USAGE ON SCHEMA websock TO app_engine;
  GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA websock TO app_engine;
  GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA websock TO app_engine`

type Node = Awaited<ReturnType<typeof startNode>>

/** The earlier releases, each with the revision of its SQL functions. */
const RELEASED = [
  { version: '0.5.0', OLD: loadRelease(t, '32e6d61e'), revision: 1 },
  { version: '0.6.0', OLD: loadRelease(t, '64f19486'), revision: 2 },
  { version: '0.7.0', OLD: loadRelease(t, '637c442a'), revision: 2 },
  { version: '1.0.0', OLD: loadRelease(t, '3a25d482'), revision: 2 },
  { version: '1.0.1', OLD: loadRelease(t, '3c3ce8ab'), revision: 2 },
  { version: '1.0.2', OLD: loadRelease(t, 'd5c748cb'), revision: 2 },
  { version: '1.0.3', OLD: loadRelease(t, 'b75f4686'), revision: 2 },
  { version: '1.0.4', OLD: loadRelease(t, '44e6dd4e'), revision: 2 },
  { version: '1.0.5', OLD: loadRelease(t, '8e7bf58b'), revision: 2 },
  { version: '1.0.6', OLD: loadRelease(t, '7e855164'), revision: 2 },
  { version: '1.1.0', OLD: loadRelease(t, '5b804038'), revision: 2 },
  { version: '1.1.1', OLD: loadRelease(t, '1338dc53'), revision: 2 },
  { version: '1.1.2', OLD: loadRelease(t, 'bd70c64c'), revision: 2 },
  { version: '1.1.3', OLD: loadRelease(t, '82c9dce2'), revision: 2 },
  { version: '1.1.4', OLD: loadRelease(t, '10d80a8f'), revision: 2 },
  { version: '1.1.5', OLD: loadRelease(t, '44cdaf1d'), revision: 2 },
  { version: '1.1.6', OLD: loadRelease(t, 'b3501174'), revision: 2 },
  { version: '1.1.7', OLD: loadRelease(t, '37b619f4'), revision: 2 },
  { version: '1.2.0', OLD: loadRelease(t, '710850c9'), revision: 2 },
  { version: '1.2.1', OLD: loadRelease(t, 'ae263969'), revision: 2 }
]
const NEW = loadCurrent()

void t.test('a rolling deploy on PostgreSQL', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)
  await server.query('CREATE ROLE app_engine LOGIN')
  const fresh = await createDatabase(t, server)
  await fresh.query(NEW.postgresSchema())
  const currentRevision = await readRevision(fresh)

  /** A database that a release has installed, with pools for its owner and the engine's role. */
  async function migrate (t: Test, release: Release): Promise<{ owner: Pool, restricted: Pool }> {
    const owner = await createDatabase(t, server)
    await owner.query(release.postgresSchema() + GRANTS_OF_0_5_0)
    const { database } = owner.options
    return { owner, restricted: createPool(t, server.port, { database, user: 'app_engine' }) }
  }

  for (const { version, OLD, revision } of RELEASED) {
    const deploys = [['upgrade from', OLD, NEW], ['rollback to', NEW, OLD]] as const
    for (const [direction, from, to] of deploys) {
      await t.test(`${direction} ${version}: history and ids carry over`, async (t) => {
        const pool = await createDatabase(t, server)
        const before = await startNode(t, from, pool)
        const since = await before.broadcast(0)
        const after = await startNode(t, to, pool)
        await checkDelivery(t, pool, [before, after], since)
        t.strictSame([...before.problems, ...after.problems], [])
        t.equal(await readRevision(pool), currentRevision)
      })
    }

    await t.test(`a role that may not upgrade uses the functions of ${version}`, async (t) => {
      const { owner, restricted } = await migrate(t, OLD)
      const old = await startNode(t, OLD, restricted)
      const node = await startNode(t, NEW, restricted)
      await checkDelivery(t, owner, [old, node], await old.broadcast(0))
      const warnings = node.problems.map((line) => line.includes('are outdated'))
      t.strictSame(warnings, revision < currentRevision ? [true] : [])
      t.equal(await readRevision(owner), revision)
    })

    await t.test(`the grants of ${version} suffice for both after the migration`, async (t) => {
      const { owner, restricted } = await migrate(t, OLD)
      await owner.query(NEW.postgresSchema())
      const old = await startNode(t, OLD, restricted)
      const node = await startNode(t, NEW, restricted)
      await checkDelivery(t, owner, [old, node], await old.broadcast(0))
      t.strictSame([...old.problems, ...node.problems], [])
    })
  }
})

/** Broadcasts through both nodes and in a transaction of several batches. 0 is stored already. */
async function checkDelivery (
  t: Test, pool: Pool, [first, second]: [Node, Node], since: string | undefined
): Promise<void> {
  t.equal(await second.broadcast(0), since)
  await first.broadcast(1)
  await second.broadcast(2)
  const clients = [await first.follow(since), await second.follow(since)]
  await pool.query(`
    SELECT websock.broadcast('room', jsonb_build_object('n', n), $1, $2)
    FROM generate_series(3, 1200) AS n`, [KEEP.messages, KEEP.ms])
  const expected = Array.from({ length: 1_200 }, (_, index) => index + 1)
  for (const client of clients) t.strictSame(await readNumbers(client, 1_200), expected)
}

async function startNode (t: Test, release: Release, pool: Pool) {
  const room = release.topic('room', { keep: KEEP })
  const problems: string[] = []
  const stream = { write: (line: string) => { problems.push(line) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(release.default, { engine: release.postgresEngine(pool, { pollMs: 5 }) })
  app.get('/', {
    schema: {
      querystring: release.typed<{ since: string }>(),
      websocket: { send: release.typed<object>() }
    },
    websocketHandler: {
      async init ({ query }, ws) {
        return ws.push(await ws.follow(room, (query as { since: string }).since))
      }
    }
  })
  const url = (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http', 'ws')
  await app.websock.engineReady()

  const broadcast = (n: number) => app.websock.broadcast(room, { n }, { id: `${n}` })
  const follow = async (since = '') => {
    const client = await connect(t, `${url}/?since=${since}`)
    t.equal((await client.nextJson<Joined>()).recovered, true)
    return client
  }
  return { broadcast, follow, problems }
}

async function readRevision (pool: Pool): Promise<number> {
  return (await pool.query('SELECT revision FROM websock.schema_version()')).rows[0].revision
}
