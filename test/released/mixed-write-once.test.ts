// A node of the baseline and a current node share the tables of `writeOnce`.
import type { Pool, PoolClient } from 'pg'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { createDatabase, startPostgres } from '../helpers/brokers/postgres.ts'
import { driverOfPg, SECRET, type UserCall } from '../helpers/brokers/write-once.ts'
import { skipWithout } from '../helpers/browser.ts'
import type { ClientLibrary, ServerLibrary } from './baseline.ts'
import { createNode, listen, loadDirections } from './nodes.ts'

const RACES = 25
/** Each kind of value that the digest of an input, or a stored result, treats in its own way. */
const DETAILS = { at: new Date(0), é: [1.5, true, null, { at: new Date(1) }], 10: {}, 9: '😀' }

interface Write { readonly target: string, readonly number: number, readonly details?: unknown }
type Node = Awaited<ReturnType<typeof startNode>>

for (const { direction, from, to } of loadDirections(t)) {
  void t.test(`writes carry over ${direction}`, { skip: skipWithout('postgres') }, async (t) => {
    const pool = await createDatabase(t, await startPostgres(t))
    await pool.query(from.server.writeOnceSchema())
    await pool.query('CREATE TABLE history (id serial, target text, number integer)')
    const first = await startNode(t, from.server, pool)
    const second = await startNode(t, to.server, pool)

    for (const [version, { client }] of Object.entries({ its: from, "the other node's": to })) {
      await t.test(`a retry with ${version} client gets the stored result`, async (t) => {
        const write = { target: version, number: 1, details: DETAILS }
        const options = { ref: version }
        const result = await openApi(t, from.client, first).set(write, options)
        t.strictSame(result.details, DETAILS)

        const api = openApi(t, client, second)
        t.strictSame(await api.set(write, options), result)
        const reusing = api.set({ ...write, number: 2 }, options)
        await t.rejects(reusing, { code: 'FST_WEBSOCK_REF_REUSED' })
      })
    }

    await t.test('a write that the other node has overtaken is rejected', async (t) => {
      await first.set('overtaken', 2)
      t.equal(await second.set('overtaken', 1), 'FST_WEBSOCK_OVERTAKEN')
    })

    await t.test('attempts that race are applied once and in order', async (t) => {
      const disagreements: unknown[] = []
      for (let race = 0; race < RACES; race++) {
        const target = `race ${race}`
        const [id, idOfRetry] =
          await Promise.all([first.set(target, 2), second.set(target, 2), second.set(target, 1)])
        if (typeof id !== 'number' || id !== idOfRetry) disagreements.push([id, idOfRetry])
      }
      t.strictSame(disagreements, [])
      const { rows: wrong } = await pool.query(`
        SELECT target FROM history WHERE target LIKE 'race %' GROUP BY target
        HAVING array_agg(number ORDER BY id) NOT IN ('{2}', '{1,2}')`)
      t.strictSame(wrong, [])
    })

    await t.test("the other version's migration keeps the rows", async (t) => {
      const id = await first.set('migrated', 1)
      await pool.query(to.server.writeOnceSchema())
      t.strictSame([await first.set('migrated', 1), await second.set('migrated', 1)], [id, id])
    })

    t.strictSame([...first.problems, ...second.problems], [])
  })
}

async function startNode (t: Test, library: ServerLibrary, pool: Pool) {
  const { createCaller, createProcedure, createWriteOnce, typed } = library
  const { transaction } = driverOfPg(pool)
  const writeOnce =
    createWriteOnce<UserCall, PoolClient>({ secret: SECRET, user: () => 'ann', transaction })
  const procedures = {
    set: createProcedure<{ State: { user: string } }>().mutation({
      input: typed<Write>(),
      output: typed<{ id: number, details: unknown }>(),
      handler: ({ target, number, details }, call) => writeOnce(call, target, async (db) => {
        const text = 'INSERT INTO history (target, number) VALUES ($1, $2) RETURNING id'
        return { id: (await db.query(text, [target, number])).rows[0].id, details }
      })
    })
  }
  const state = { user: 'ann' }
  const { app, problems } = await createNode(t, library, {})
  app.get('/', { websocketHandler: { init: (_args, ws) => ws.ok(state), procedures } })
  const url = await listen(app)
  const caller = createCaller(procedures, { server: app, state })

  /** Writes as one tab. Resolves with the id of the row, or with the code of the error. */
  function set (target: string, number: number): Promise<number | string> {
    const options = { ref: `${target} ${number}`, sequence: { sender: 'tab', number } }
    return caller.set({ target, number }, options).then(({ id }) => id, ({ code }) => code)
  }
  return { url, set, problems }
}

function openApi (t: Test, library: ClientLibrary, { url }: Node): any {
  const client = library.connect<any>(url, { WebSocket })
  t.teardown(() => client.close())
  return library.createApi(client)
}
