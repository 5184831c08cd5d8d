// A node with the baseline's write-once.ts and one with `createWriteOnce` share a database.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import fastifyPostgres from '@fastify/postgres'
import type { Pool, PoolClient } from 'pg'
import t, { type Test } from 'tap'
import { createWriteOnce, writeOnceSchema } from '../../src/engines/postgres-engine.ts'
import { createDatabase, startPostgres } from '../helpers/brokers/postgres.ts'
import { SECRET, type UserCall } from '../helpers/brokers/write-once.ts'
import { skipWithout } from '../helpers/browser.ts'
import { PRODUCTION_APP } from '../helpers/manual/pages.ts'
import { buildApp } from '../helpers/server.ts'
import { checkOut, loadBaseline, loadCurrent, type Libraries } from './baseline.ts'

const require = createRequire(import.meta.url)
const RACES = 50

/** Returns a function that writes a number to a target, and resolves with the row's id. */
async function startNode (t: Test, { server }: Libraries, pool: Pool, writeOnce: any) {
  const { app } = buildApp(t)
  await app.register(fastifyPostgres, { ...pool.options })
  await app.register(server.default)
  await app.ready()
  const set = server.createProcedure().mutation({
    input: server.typed<{ target: string, number: number }>(),
    output: server.typed<number>(),
    handler: ({ target, number }, call) => writeOnce(call, target, async (db: PoolClient) => {
      const text = 'INSERT INTO history (target, number) VALUES ($1, $2) RETURNING id'
      return (await db.query(text, [target, number])).rows[0].id
    })
  })
  const caller = server.createCaller({ set }, { server: app, state: { user: 'ann' } })
  return (target: string, number: number): Promise<number | string> => caller
    .set({ target, number }, { ref: `${target} ${number}`, sequence: { sender: 'tab', number } })
    .catch(({ code }) => code)
}

void t.test('a copy of write-once.ts beside the import', {
  skip: skipWithout('postgres')
}, async (t) => {
  const postgres = await startPostgres(t)
  const baseline = loadBaseline(t)
  const project = join(checkOut(t, [PRODUCTION_APP]), PRODUCTION_APP)

  for (const isMigrated of [false, true]) {
    await t.test(`${isMigrated ? 'after' : 'before'} the migration`, async (t) => {
      const pool = await createDatabase(t, postgres)
      await pool.query(readFileSync(join(project, 'schema.sql'), 'utf8'))
      await pool.query('CREATE TABLE history (id serial, target text, number integer)')
      if (isMigrated) await pool.query(writeOnceSchema())
      const { writeOnce: copy } = require(join(project, 'src/write-once.ts'))
      const old = await startNode(t, baseline, pool, copy)
      const imported = createWriteOnce<UserCall, PoolClient>({
        secret: SECRET,
        user: (call) => call.state.user,
        transaction: (work, call) => call.server.pg.transact(work)
      })
      const current = await startNode(t, loadCurrent(), pool, imported)

      t.strictSame([await old('a', 2), await current('a', 2)], [1, 1])
      t.strictSame([await current('b', 2), await old('b', 2)], [2, 2])
      t.equal(await current('a', 1), 'FST_WEBSOCK_OVERTAKEN')
      t.equal(await old('b', 1), 'OVERTAKEN')

      const disagreements: unknown[] = []
      for (let race = 0; race < RACES; race++) {
        const [first, second] = race % 2 === 0 ? [old, current] : [current, old]
        const target = `race ${race}`
        const [id, idOfRetry] =
          await Promise.all([first(target, 2), second(target, 2), second(target, 1)])
        if (typeof id !== 'number' || id !== idOfRetry) disagreements.push([id, idOfRetry])
      }
      t.strictSame(disagreements, [])
      const { rows: wrong } = await pool.query(`
        SELECT target FROM history GROUP BY target
        HAVING array_agg(number ORDER BY id) NOT IN ('{2}', '{1,2}')`)
      t.strictSame(wrong, [], 'no write is repeated, or applied after a later one')
    })
  }
})
