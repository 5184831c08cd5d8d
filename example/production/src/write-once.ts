import createError from '@fastify/error'
import type { Call } from 'fastify-websock'
import type { PoolClient } from 'pg'
import type { State } from './procedure.ts'

const Overtaken = createError('OVERTAKEN', 'A later change has replaced this one', 409)
const callsThatHaveWritten = new WeakSet<Call<State>>()

/**
 * Runs `write` in a transaction, unless an earlier attempt of this call has committed.
 * Returns what the committed attempt has returned: an id, or nothing.
 * `target` names the value that the write replaces, and is null if it replaces none.
 */
export async function writeOnce<Id extends string | number | void> (
  call: Call<State>, target: string | null, write: (db: PoolClient) => Promise<Id>
): Promise<Id> {
  // A second write would look like a duplicate of the first.
  if (callsThatHaveWritten.has(call)) {
    throw new Error('Put all writes of a call into one writeOnce')
  }
  callsThatHaveWritten.add(call)

  return call.server.pg.transact(async (db) => {
    const key = [call.state.user, call.path, call.ref]
    // If another attempt has inserted this row, this waits until it commits or rolls back.
    const inserted = await db.query(
      'INSERT INTO handled_calls (owner, path, ref) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING',
      key
    )
    if (inserted.rowCount === 0) {
      const { rows: [first] } = await db.query(
        'SELECT outcome FROM handled_calls WHERE (owner, path, ref) = ($1, $2, $3)',
        key
      )
      return first.outcome.id
    }

    await rejectIfOvertaken(db, call, target)
    const id = await write(db)
    await db.query(
      'UPDATE handled_calls SET outcome = $4 WHERE (owner, path, ref) = ($1, $2, $3)',
      [...key, { id }]
    )
    return id
  })
}

async function rejectIfOvertaken (
  db: PoolClient, { state, sequence }: Call<State>, target: string | null
): Promise<void> {
  if (target === null || sequence === undefined) {
    return
  }
  // The row stays locked until the commit, so a later call cannot pass this one after the check.
  const { rowCount } = await db.query(
    `INSERT INTO latest_writes (owner, sender, target, number) VALUES ($1, $2, $3, $4)
     ON CONFLICT (owner, sender, target) DO UPDATE SET number = $4, written_at = now()
     WHERE latest_writes.number < $4`,
    [state.user, sequence.sender, target, sequence.number]
  )
  if (rowCount === 0) {
    throw new Overtaken()
  }
}
