import { FST_WEBSOCK_INVALID_WRITE } from '../../server/errors.ts'
import type { CallSequence } from '../../wire/procedure.ts'
import type { Sql } from './driver.ts'

/*
 * The tables are a stored format: see ../STORAGE.md. As the option `query` promises, every
 * parameter is text, and so is the only column of a result. Drivers differ for the other types.
 */

/** Identifies a call and its retries. */
export interface CallKey {
  readonly owner: string
  readonly path: string
  readonly ref: string
}

interface Claim {
  readonly transactionId: string
  /** The JSON that an earlier attempt has committed, which is `null` if it has stored none. */
  readonly outcome: string | undefined
}

/**
 * Returns the SQL that creates the tables and indexes of `createWriteOnce`, for a migration. It has
 * several statements, and skips whatever exists.
 *
 * The names have no schema, so they follow the `search_path`, like the queries of `writeOnce`.
 * The app's role needs `SELECT`, `INSERT`, `UPDATE` and `DELETE` on both tables.
 *
 * @example
 * await pool.query(writeOnceSchema())
 */
export function writeOnceSchema (): string {
  return `CREATE TABLE IF NOT EXISTS handled_calls (
  owner text,
  path text,
  ref text,
  outcome json,
  written_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (owner, path, ref)
);
CREATE INDEX IF NOT EXISTS handled_calls_written_at_idx ON handled_calls (written_at);

CREATE TABLE IF NOT EXISTS latest_writes (
  owner text,
  sender text,
  target text,
  number bigint NOT NULL,
  written_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (owner, sender, target)
);
CREATE INDEX IF NOT EXISTS latest_writes_written_at_idx ON latest_writes (written_at);
`
}

/** Whether two statements run in the same transaction. */
export async function isInTransaction (sql: Sql): Promise<boolean> {
  const first = onlyValue(await sql`SELECT pg_current_xact_id()::text AS value`)
  const second = onlyValue(await sql`SELECT pg_current_xact_id()::text AS value`)
  return first === second
}

/** Inserts or locks the row of a call. This waits for another attempt that is running. */
export async function claimCall (sql: Sql, { owner, path, ref }: CallKey): Promise<Claim> {
  // With DO NOTHING and a SELECT, the row could be pruned in between.
  const value = onlyValue(await sql`
    INSERT INTO handled_calls (owner, path, ref) VALUES (${owner}, ${path}, ${ref})
    ON CONFLICT (owner, path, ref) DO UPDATE
    SET written_at = now(), outcome = coalesce(handled_calls.outcome, 'null')
    RETURNING concat(pg_current_xact_id(), ' ', outcome) AS value`)
  const spaceAt = value.indexOf(' ')
  return { transactionId: value.slice(0, spaceAt), outcome: value.slice(spaceAt + 1) || undefined }
}

/** Records the number of a write. Returns false if the target has the same or a higher one. */
export async function advanceTarget (
  sql: Sql, owner: string, target: string, { sender, number }: CallSequence
): Promise<boolean> {
  // The row stays locked until the commit, so a later call cannot pass this one after the check.
  const rows = await sql`
    INSERT INTO latest_writes (owner, sender, target, number)
    VALUES (${owner}, ${sender}, ${target}, ${String(number)}::text::bigint)
    ON CONFLICT (owner, sender, target) DO UPDATE SET number = excluded.number, written_at = now()
    WHERE latest_writes.number < excluded.number
    RETURNING 'advanced' AS value`
  return rows.length > 0
}

/** Returns false, and stores nothing, if the transaction of the claim has ended. */
export async function storeOutcome (
  sql: Sql, { owner, path, ref }: CallKey, outcome: string, transactionId: string
): Promise<boolean> {
  const rows = await sql`
    UPDATE handled_calls SET outcome = ${outcome}::text::json
    WHERE owner = ${owner} AND path = ${path} AND ref = ${ref}
      AND pg_current_xact_id()::text = ${transactionId}
    RETURNING 'stored' AS value`
  return rows.length > 0
}

/** Whether each table has an index that starts with `written_at`, under any name. */
export async function hasTimeIndexes (sql: Sql): Promise<boolean> {
  const indexed = await sql`
    SELECT DISTINCT indrelid::text AS value FROM pg_index
    JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
    WHERE indrelid IN ('handled_calls'::regclass, 'latest_writes'::regclass)
      AND attname = 'written_at' AND indisvalid`
  return indexed.length === 2
}

/** Deletes up to `maxRows` of each table. It skips locked rows, so it never waits for a write. */
export async function deleteOldRows (sql: Sql, keepMs: number, maxRows: number): Promise<void> {
  const age = `${keepMs} milliseconds`
  await sql`
    DELETE FROM handled_calls WHERE (owner, path, ref) IN (
      SELECT owner, path, ref FROM handled_calls WHERE written_at < now() - ${age}::text::interval
      ORDER BY written_at LIMIT ${String(maxRows)}::text::integer FOR UPDATE SKIP LOCKED)`
  await sql`
    DELETE FROM latest_writes WHERE (owner, sender, target) IN (
      SELECT owner, sender, target FROM latest_writes
      WHERE written_at < now() - ${age}::text::interval
      ORDER BY written_at LIMIT ${String(maxRows)}::text::integer FOR UPDATE SKIP LOCKED)`
}

function onlyValue ([value]: readonly string[]): string {
  if (value === undefined) throw new FST_WEBSOCK_INVALID_WRITE('`query` must return the rows')
  return value
}
