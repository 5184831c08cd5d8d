import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { createDatabase, createPool, startPostgres } from '../helpers/brokers/postgres.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { readNumbers, type Joined } from '../helpers/pubsub/kept-rooms.ts'
import { loadBaseline, loadCurrent, type ServerLibrary } from './baseline.ts'
import { createNode, listen } from './nodes.ts'

// Nodes of the baseline and of the current source share a schema.

const KEEP = { messages: 2_000, ms: 600_000 }
/** Exactly what the manual of the baseline tells operators to grant. */
const GRANTS = `
  GRANT USAGE ON SCHEMA websock TO app_engine;
  GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA websock TO app_engine;
  GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA websock TO app_engine`

type Node = Awaited<ReturnType<typeof startNode>>

const BASELINE = loadBaseline(t).server
const CURRENT = loadCurrent().server
const DEPLOYS = [['an upgrade', BASELINE, CURRENT], ['a rollback', CURRENT, BASELINE]] as const

void t.test('a rolling deploy on PostgreSQL', { skip: skipWithout('postgres') }, async (t) => {
  const server = await startPostgres(t)
  await server.query('CREATE ROLE app_engine LOGIN')
  const fresh = await createDatabase(t, server)
  await fresh.query(CURRENT.postgresSchema())
  const currentRevision = await readRevision(fresh)

  /** A database that the baseline has installed, with pools for its owner and the engine's role. */
  async function migrate (t: Test): Promise<{ owner: Pool, restricted: Pool }> {
    const owner = await createDatabase(t, server)
    await owner.query(BASELINE.postgresSchema() + GRANTS)
    const { database } = owner.options
    return { owner, restricted: createPool(t, server.port, { database, user: 'app_engine' }) }
  }

  for (const [deploy, from, to] of DEPLOYS) {
    await t.test(`history and ids carry over in ${deploy}`, async (t) => {
      const pool = await createDatabase(t, server)
      const before = await startNode(t, from, pool)
      const since = await before.broadcast(0)
      const after = await startNode(t, to, pool)
      await checkDelivery(t, pool, [before, after], since)
      t.strictSame([...before.problems, ...after.problems], [])
      t.equal(await readRevision(pool), currentRevision)
    })
  }

  await t.test('a role that may not upgrade uses the functions of the baseline', async (t) => {
    const { owner, restricted } = await migrate(t)
    const revision = await readRevision(owner)
    const old = await startNode(t, BASELINE, restricted)
    const node = await startNode(t, CURRENT, restricted)
    await checkDelivery(t, owner, [old, node], await old.broadcast(0))
    const warnings = node.problems.map((line) => line.includes('are outdated'))
    t.strictSame(warnings, revision < currentRevision ? [true] : [])
    t.equal(await readRevision(owner), revision)
  })

  await t.test('the grants of the baseline suffice for both after the migration', async (t) => {
    const { owner, restricted } = await migrate(t)
    await owner.query(CURRENT.postgresSchema())
    const old = await startNode(t, BASELINE, restricted)
    const node = await startNode(t, CURRENT, restricted)
    await checkDelivery(t, owner, [old, node], await old.broadcast(0))
    t.strictSame([...old.problems, ...node.problems], [])
  })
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

async function startNode (t: Test, library: ServerLibrary, pool: Pool) {
  const room = library.topic('room', { keep: KEEP })
  const engine = library.postgresEngine(pool, { pollMs: 5 })
  const { app, problems } = await createNode(t, library, { engine })
  app.get('/', {
    schema: {
      querystring: library.typed<{ since: string }>(),
      websocket: { send: library.typed<object>() }
    },
    websocketHandler: {
      async init ({ query }, ws) {
        return ws.push(await ws.follow(room, (query as { since: string }).since))
      }
    }
  })
  const url = await listen(app)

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
