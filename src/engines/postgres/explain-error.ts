/** SQLSTATE codes, from appendix A of the PostgreSQL manual. */
const INSUFFICIENT_PRIVILEGE = '42501'
const READ_ONLY_TRANSACTION = '25006'
const LOCK_NOT_AVAILABLE = '55P03'
const PROGRAM_LIMIT_EXCEEDED = '54000'
/** The class of the errors of a server that is starting or shutting down. */
const OPERATOR_INTERVENTION = '57'

/** Adds the remedy to an error of PostgreSQL that an operator can fix. Returns others unchanged. */
export function explainError (error: unknown, quotedSchema: string): unknown {
  const remedy = findRemedy(sqlStateOf(error), quotedSchema)
  if (remedy === undefined) return error
  return new Error(`${(error as Error).message}: ${remedy}`, { cause: error })
}

export function isPrivilegeError (error: unknown): boolean {
  return sqlStateOf(error) === INSUFFICIENT_PRIVILEGE
}

export function isLockTimeout (error: unknown): boolean {
  return sqlStateOf(error) === LOCK_NOT_AVAILABLE
}

/** A full notification queue has no code of its own, and the message may be translated. */
export function mayBeFullQueue (error: unknown): boolean {
  return sqlStateOf(error) === PROGRAM_LIMIT_EXCEEDED
}

/** Whether a running server has rejected a login or a statement. False for network errors. */
export function isRejection (error: unknown): boolean {
  const isFromServer = error instanceof Error && 'severity' in error
  return isFromServer && !String(sqlStateOf(error)).startsWith(OPERATOR_INTERVENTION)
}

/** Returns the remedy for missing privileges. */
export function describeGrants (quotedSchema: string): string {
  return "install the schema with postgresSchema() if it is missing, and grant the engine's role " +
    `USAGE ON SCHEMA ${quotedSchema}, SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ` +
    `${quotedSchema}, and EXECUTE ON ALL FUNCTIONS IN SCHEMA ${quotedSchema}`
}

function findRemedy (sqlState: unknown, quotedSchema: string): string | undefined {
  switch (sqlState) {
    case INSUFFICIENT_PRIVILEGE:
      return describeGrants(quotedSchema)
    case READ_ONLY_TRANSACTION:
      return 'give postgresEngine a pool that connects to the primary, not to a read replica'
    case LOCK_NOT_AVAILABLE:
      return `look in pg_stat_activity for a session that locks a table of ${quotedSchema}, or ` +
        'for commits that wait for a synchronous standby'
    default:
      return undefined
  }
}

function sqlStateOf (error: unknown): unknown {
  return (error as { code?: unknown } | null | undefined)?.code
}
