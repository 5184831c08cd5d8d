// What the tests of `createWriteOnce` share, including the checks that every driver must pass.
import type { Pool, PoolClient } from 'pg'
import type { Test } from 'tap'
import {
  createWriteOnce, writeOnceSchema, type WriteOnceOptions
} from '../../../src/engines/postgres-engine.ts'
import { createCaller, typed, type Call } from '../../../src/index.ts'
import { procedure, serveProcedures } from '../manual/procedure-blocks.ts'
import { gate, until } from '../until.ts'

export type UserCall = Call<{ user: string }>
type Options<Db> = WriteOnceOptions<UserCall, Db>

/** The options for one driver, and how a write adds a row to `notes` with it. */
export interface Driver<Db = any> extends Pick<Options<Db>, 'transaction' | 'query'> {
  readonly insertNote: (db: Db, text: string) => PromiseLike<unknown>
}

export const SECRET = 'the secret of the tests, long enough'
export const NOTES = 'CREATE TABLE notes (text text)'

export function driverOfPg (pool: Pool, begin = 'BEGIN'): Driver<PoolClient> {
  return {
    insertNote: (db, text) => db.query('INSERT INTO notes VALUES ($1)', [text]),
    async transaction (work) {
      const client = await pool.connect()
      try {
        await client.query(begin)
        const result = await work(client)
        await client.query('COMMIT')
        return result
      } catch (error) {
        await client.query('ROLLBACK')
        throw error
      } finally {
        client.release()
      }
    }
  }
}

export function writeOnceOf<Db> (
  { transaction, query }: Driver<Db>, options: Partial<Options<Db>> = {}
) {
  return createWriteOnce<UserCall, Db>({
    secret: SECRET, user: (call) => call.state.user, transaction, ...query && { query }, ...options
  })
}

/** Serves one mutation, and returns a function that calls it as Ann. */
export async function serveMutation (
  t: Test, handler: (input: any, call: UserCall) => unknown
) {
  const procedures = {
    save: procedure.mutation({ input: typed<any>(), output: typed<any>(), handler })
  }
  const server = await serveProcedures(t, procedures)
  const { save } = createCaller(procedures, { server: server.app, state: { user: 'ann' } })
  return { server, save }
}

export async function readNotes (pool: Pool): Promise<string[]> {
  const { rows } = await pool.query('SELECT text FROM notes ORDER BY text')
  return rows.map(({ text }) => text)
}

export function untilBlocked (pool: Pool): Promise<unknown> {
  const waiting = 'SELECT FROM pg_locks WHERE NOT granted'
  return until(async () => (await pool.query(waiting)).rowCount === 1)
}

/** Checks each statement and each error with a driver. `pool` leads to its empty database. */
export async function checkDriver (t: Test, pool: Pool, driver: Driver): Promise<void> {
  const obstacles: Array<() => unknown> = []
  const resultOf = (text: string): object => ({ text, rows: [{ at: new Date(0) }], odd: '\0 "é\'' })
  let writeOnce = writeOnceOf(driver)
  const { server, save } = await serveMutation(t, (text, call) =>
    writeOnce(call, 'note', async (db) => {
      await driver.insertNote(db, text)
      await obstacles.shift()?.()
      return resultOf(text)
    }))

  await pool.query(NOTES)
  await t.rejects(save('no table'), { code: 'FST_WEBSOCK_MISSING_TABLE' })
  await pool.query(writeOnceSchema())

  const started = gate()
  const mayEnd = gate()
  obstacles.push(() => {
    started.open()
    return mayEnd.opened
  })
  const first = save('a', { ref: 'a' })
  await Promise.race([started.opened, first])
  const retry = save('a', { ref: 'a' })
  await untilBlocked(pool)
  mayEnd.open()
  t.strictSame(await Promise.all([first, retry]), [resultOf('a'), resultOf('a')])
  await t.rejects(save('reused', { ref: 'a' }), { code: 'FST_WEBSOCK_REF_REUSED' })

  obstacles.push(() => { throw new Error('the write has failed') })
  await t.rejects(save('b', { ref: 'b' }), { message: 'the write has failed' })
  t.strictSame(await save('b', { ref: 'b' }), resultOf('b'))

  await save('c', { sequence: { sender: 'tab', number: 10 ** 15 - 1 } })
  const overtaken = save('overtaken', { sequence: { sender: 'tab', number: 9 } })
  await t.rejects(overtaken, { code: 'FST_WEBSOCK_OVERTAKEN' })

  await Promise.all(Array.from({ length: 20 }, () => save('d', { ref: 'd' })))
  t.strictSame(await readNotes(pool), ['a', 'b', 'c', 'd'])

  await pool.query(`
    UPDATE handled_calls SET written_at = now() - interval '31 days' WHERE ref <> 'd';
    UPDATE latest_writes SET written_at = now() - interval '31 days'`)
  writeOnce = writeOnceOf(driver)
  await save('e', { ref: 'e' })
  const { rows } = await pool.query(`
    SELECT ref FROM handled_calls UNION ALL SELECT target FROM latest_writes ORDER BY ref`)
  t.strictSame(rows, [{ ref: 'd' }, { ref: 'e' }])

  await pool.query('ALTER TABLE handled_calls DROP CONSTRAINT handled_calls_pkey')
  await t.rejects(save('no key'), { code: 'FST_WEBSOCK_MISSING_TABLE' })
  t.strictSame(server.logs, [])
}
