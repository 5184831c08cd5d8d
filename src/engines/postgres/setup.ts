import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../server/scheduling/with-timeout.ts'
import type { PostgresConnection, Query } from './connection.ts'
import { describeGrants, isLockTimeout, isPrivilegeError } from './explain-error.ts'
import { buildSchemaSql, FORMAT, FUNCTION_NAMES, quoteIdentifier } from './schema.ts'

/** A backend that waits for a lock outlives its client, so without a limit retries pile up. */
const LOCK_TIMEOUT_MS = 2_000
const ECHO_TIMEOUT_MS = 3_000

const SESSION_SETTINGS = `
  SET application_name = 'fastify-websock';
  -- A function in "public" with a closer signature would be called instead of a built-in one.
  SET search_path = pg_catalog, pg_temp;
  SET lock_timeout = ${LOCK_TIMEOUT_MS};
  -- A statement that cannot be divided, such as clearing a topic, would fail at every retry.
  SET statement_timeout = 0;
  -- Otherwise a NULL in an array parameter is read as the string "NULL".
  SET array_nulls = on;
  -- The functions read after they have taken the writer lock, and must see the latest commits.
  SET default_transaction_isolation = 'read committed';
  -- Disconnects a frozen node, whose session would hold back VACUUM and the notification queue.
  SET tcp_user_timeout = 20000;
  -- Plans that were made for empty tables stay cached, so they must use the indexes. The penalty
  -- for a sequential scan would in turn trigger JIT compilation.
  SET enable_seqscan = off;
  SET jit = off`

/**
 * Rejects unless `listener` receives a notification from the connection of `send`. A pooler in
 * transaction mode accepts LISTEN, but delivers nothing.
 */
export async function checkNotifications (
  listener: PostgresConnection, send: Query
): Promise<void> {
  const echoChannel = `websock_echo_${randomUUID()}`
  const echo = new Promise<void>((resolve) => {
    listener.onNotification((channel) => {
      if (channel === echoChannel) resolve()
    })
  })
  await listener.query(`LISTEN ${quoteIdentifier(echoChannel)}`)
  await send(
    `SELECT set_config('lock_timeout', '${LOCK_TIMEOUT_MS}', true), pg_notify($1, '')`, echoChannel
  )
  try {
    await withTimeout(ECHO_TIMEOUT_MS, echo, 'notifications do not arrive, as with PgBouncer in ' +
      'transaction mode: give postgresEngine a pool that connects directly to the database, or ' +
      'to a pooler in session mode')
  } finally {
    await listener.query(`UNLISTEN ${quoteIdentifier(echoChannel)}`)
  }
}

/** Call it after `checkNotifications`: behind a pooler, the settings would reach other clients. */
export async function applySettings (query: Query): Promise<void> {
  await query(SESSION_SETTINGS)
}

/**
 * Installs the schema if it is missing, upgrades older functions, and checks the role's privileges.
 * Rejects for a newer format, which it leaves untouched.
 */
export async function prepareSchema (
  query: Query, schema: string, warn: (reason: unknown) => void
): Promise<void> {
  const quotedSchema = quoteIdentifier(schema)
  try {
    await query(buildSchemaSql({ schema }))
  } catch (error) {
    const mayBeUsable = isPrivilegeError(error) || isLockTimeout(error)
    if (!mayBeUsable || !await hasSupportedFormat(query, schema)) throw error
    // Only the upgrade has failed, and the engine can work with every revision of its format.
    const problem = isPrivilegeError(error)
      ? "the engine's role may not replace them: run postgresSchema() as their owner"
      : 'another transaction is replacing them: run postgresSchema() if it does not commit'
    const message = `the functions in the schema ${quotedSchema} are outdated, and ${problem}`
    warn(new Error(message, { cause: error }))
  }
  const missing = await findMissingPrivileges(query, quotedSchema)
  if (missing.length > 0) {
    throw new Error(`permission denied for ${missing.join(', ')}: ${describeGrants(quotedSchema)}`)
  }
}

/** Rejects if the role may not use the schema at all. */
async function hasSupportedFormat (query: Query, schema: string): Promise<boolean> {
  const tables = await query(
    "SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'engine'", schema
  )
  if (tables.length === 0) return false
  const [version] = await query<{ format: string }>(
    `SELECT format FROM ${quoteIdentifier(schema)}.schema_version()`
  )
  return Number(version?.format) === FORMAT
}

/**
 * Returns the names of the tables and functions that the role cannot fully use. It ignores the
 * functions of later revisions, which this node may never need.
 */
async function findMissingPrivileges (query: Query, quotedSchema: string): Promise<string[]> {
  const rows = await query<{ name: string }>(`
    SELECT relname AS name
    FROM pg_class, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege
    WHERE relnamespace = $1::regnamespace AND relkind = 'r'
      AND NOT has_table_privilege(oid, privilege)
    UNION
    SELECT proname FROM pg_proc
    WHERE pronamespace = $1::regnamespace AND proname = ANY ($2)
      AND NOT has_function_privilege(oid, 'EXECUTE')
    ORDER BY name`, quotedSchema, FUNCTION_NAMES)
  return rows.map(({ name }) => name)
}
