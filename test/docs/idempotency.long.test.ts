// Runs the SQL of "Retries and idempotency" on PostgreSQL.
import type { Pool } from 'pg'
import t, { type Test } from 'tap'
import { findCodeBlock } from '../example/helpers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { createDatabase, startPostgres } from '../helpers/postgres.ts'
import { gate, until } from '../helpers/until.ts'
import { evaluateBlock, openTab, procedure, serveProcedures } from './procedure-blocks.ts'

const PAGE = 'guides/idempotency'

void t.test('the SQL of the guide', { skip: skipWithout('postgres') }, async (t) => {
  const postgres = await startPostgres(t)

  async function createTables (t: Test): Promise<Pool> {
    const pool = await createDatabase(t, postgres)
    await pool.query(`
      CREATE TABLE projects (
        id serial, owner text, ref text, name text UNIQUE, UNIQUE (owner, ref)
      );
      CREATE TABLE handled_calls (owner text, ref text, UNIQUE (owner, ref))`)
    return pool
  }

  await t.test('a retry beside its first attempt returns the same project', async (t) => {
    const pool = await createTables(t)
    const createProject = await evaluateBlock(PAGE, 'createProject', 'createProject', { pool })
    const create = procedure.mutation({
      handler: (_input, { state, ref }) => createProject(state.user, ref, 'Garden')
    })
    const server = await serveProcedures(t, { create })
    const ann = openTab(t, server)
    const untilBlocked = (count: number) => until(async () => {
      return (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount === count
    })

    const blocker = await pool.connect()
    t.teardown(() => blocker.release(true))
    await blocker.query('BEGIN; LOCK projects IN SHARE MODE')
    const created = ann.api.create(undefined, { retry: true, ref: 'same' })
    await untilBlocked(1)
    ann.abandonSocket()
    await untilBlocked(2)
    await blocker.query('COMMIT')

    t.strictSame([await created], (await pool.query('SELECT id FROM projects')).rows)
    const bob = openTab(t, server, 'bob')
    const taken = { name: 'ReplyError', statusCode: 409 }
    await t.rejects(bob.api.create(undefined, { ref: 'same' }), taken)
    await t.rejects(ann.api.create(), taken)
    t.strictSame(server.logs, [])
  })

  await t.test('a delayed first attempt does not overwrite a later change', async (t) => {
    const pool = await createTables(t)
    await pool.query("INSERT INTO projects VALUES (1, 'ann', 'created', 'Garden')")
    const sql = findCodeBlock(`docs/${PAGE}.md`, 'handled_calls')
    const firstAttempt = gate()
    const finished: string[] = []
    let runs = 0
    const renameTo = (name: string) => procedure.mutation({
      async handler (_input, { state, ref }) {
        if (++runs === 1) await firstAttempt.opened
        await pool.query(sql, [state.user, ref, 1, name])
        finished.push(name)
      }
    })
    const server = await serveProcedures(t, { draft: renameTo('Draft'), final: renameTo('Final') })
    const { api, abandonSocket } = openTab(t, server)

    const draft = api.draft(undefined, { retry: true })
    await until(() => runs === 1)
    abandonSocket()
    await draft
    await api.final()
    firstAttempt.open()
    await until(() => finished.length === 3)

    t.strictSame(finished, ['Draft', 'Final', 'Draft'])
    t.strictSame((await pool.query('SELECT name FROM projects')).rows, [{ name: 'Final' }])
  })
})
