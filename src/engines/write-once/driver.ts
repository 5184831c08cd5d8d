import { FST_WEBSOCK_INVALID_WRITE, FST_WEBSOCK_MISSING_TABLE } from '../../server/errors.ts'
import { isObject } from '../../wire/objects.ts'

/** The arguments of a template tag: the parts of an SQL statement, and its parameters. */
export type Statement = [parts: TemplateStringsArray, ...values: string[]]

/** Runs a statement in the app's transaction, and returns the `value` of each row. */
export type Sql = (...statement: Statement) => Promise<string[]>

/** The SQLSTATE codes for a missing table, a missing column, and ON CONFLICT without its key. */
const SCHEMA_ERRORS: ReadonlySet<unknown> = new Set(['42P01', '42703', '42P10'])
/** Where the drivers put the SQLSTATE. */
const CODE_FIELDS = ['code', 'originalCode', 'sqlState']
/** Drizzle wraps the error of PostgreSQL in `cause`, and Prisma in `meta.driverAdapterError`. */
const WRAPPER_FIELDS = ['cause', 'meta', 'driverAdapterError']
const MAX_WRAPPERS = 4

/** Binds the option `query` to a transaction. */
export function bindSql<Db> (
  query: (db: Db, ...statement: Statement) => PromiseLike<unknown>, db: Db
): Sql {
  return async (...statement) => {
    try {
      return readValues(await query(db, ...statement))
    } catch (error) {
      // Any other error stays as it is, so that `transaction` can recognize what to repeat.
      throw isSchemaError(error, MAX_WRAPPERS)
        ? Object.assign(new FST_WEBSOCK_MISSING_TABLE(), { cause: error })
        : error
    }
  }
}

/** The default of the option `query`. */
export function queryWithPg (db: unknown, ...[parts, ...values]: Statement): Promise<unknown> {
  if (!isObject(db) || typeof db.query !== 'function') {
    throw new FST_WEBSOCK_INVALID_WRITE('pass the option `query`, unless `db` is a client of `pg`')
  }
  return db.query(parts.reduce((text, part, index) => `${text}$${index}${part}`), values)
}

function readValues (result: unknown): string[] {
  const rows = isObject(result) && !Array.isArray(result) ? result.rows : result
  if (Array.isArray(rows) && rows.every((row) => typeof row?.value === 'string')) {
    return rows.map(({ value }: { value: string }) => value)
  }
  throw new FST_WEBSOCK_INVALID_WRITE('`query` must return an array of row objects, or `{ rows }`')
}

function isSchemaError (error: unknown, wrappers: number): boolean {
  if (!isObject(error)) return false
  if (CODE_FIELDS.some((name) => SCHEMA_ERRORS.has(error[name]))) return true
  return wrappers > 0 && WRAPPER_FIELDS.some((name) => isSchemaError(error[name], wrappers - 1))
}
