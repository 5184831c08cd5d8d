import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../server/with-timeout.ts'
import type { PostgresConnection, Query } from './connection.ts'
import { describeGrants, isPrivilegeError } from './explain-error.ts'
import { buildSchemaSql, quoteIdentifier } from './schema.ts'

/** A backend that waits for a lock outlives its client, so without a limit retries pile up. */
const LOCK_TIMEOUT_MS = 2_000
const ECHO_TIMEOUT_MS = 3_000

const SESSION_SETTINGS = `
  SET application_name = 'fastify-websock';
  -- A function in "public" with a closer signature would be called instead of a built-in one.
  SET search_path = pg_catalog, pg_temp;
  SET lock_timeout = ${LOCK_TIMEOUT_MS};
  -- The functions read after they have taken the writer lock, and must see the latest commits.
  SET default_transaction_isolation = 'read committed';
  -- Disconnects a frozen node, whose session would hold back VACUUM and the notification queue.
  SET tcp_user_timeout = 20000;
  -- Plans that were made for empty tables stay cached, so they must use the indexes. The penalty
  -- for a sequential scan would in turn trigger JIT compilation.
  SET enable_seqscan = off;
  SET jit = off`

/**
 * Rejects unless `listener` receives a notification from `sender`. A pooler in transaction mode
 * accepts LISTEN, but delivers nothing.
 */
export async function checkNotifications (
  listener: PostgresConnection, sender: PostgresConnection
): Promise<void> {
  const echoChannel = `websock_echo_${randomUUID()}`
  const echo = new Promise<void>((resolve) => {
    listener.onNotification((channel) => {
      if (channel === echoChannel) resolve()
    })
  })
  await listener.query(`LISTEN ${quoteIdentifier(echoChannel)}`)
  await sender.query(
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
    if (!isPrivilegeError(error) || !await isInstalled(query, schema)) throw error
    // Rejects if the role may not use the schema at all. Otherwise only the upgrade has failed,
    // and the engine can work with every revision of its format.
    await query(`SELECT ${quotedSchema}.schema_version()`)
    warn(new Error(`the functions in the schema ${quotedSchema} are outdated, and the engine's ` +
      'role may not replace them: run postgresSchema() as their owner', { cause: error }))
  }
  const missing = await findMissingPrivileges(query, quotedSchema)
  if (missing.length > 0) {
    throw new Error(`permission denied for ${missing.join(', ')}: ${describeGrants(quotedSchema)}`)
  }
}

async function isInstalled (query: Query, schema: string): Promise<boolean> {
  const tables = await query(
    "SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'engine'", schema
  )
  return tables.length > 0
}

/** Returns the names of the tables and functions that the role cannot fully use. */
async function findMissingPrivileges (query: Query, quotedSchema: string): Promise<string[]> {
  const rows = await query<{ name: string }>(`
    SELECT relname AS name
    FROM pg_class, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege
    WHERE relnamespace = $1::regnamespace AND relkind = 'r'
      AND NOT has_table_privilege(oid, privilege)
    UNION
    SELECT proname FROM pg_proc
    WHERE pronamespace = $1::regnamespace AND NOT has_function_privilege(oid, 'EXECUTE')
    ORDER BY name`, quotedSchema)
  return rows.map(({ name }) => name)
}
