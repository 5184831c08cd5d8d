import type { LocalEngineOptions } from '../../src/engines/local-engine.ts'

export type SqliteClass = NonNullable<LocalEngineOptions['Database']>

/**
 * The SQLite classes available for localEngine. Node has one since 22.13. better-sqlite3 is not a
 * dependency, because installing it can take minutes: run `npm install --no-save
 * better-sqlite3@12`, or set BETTER_SQLITE3 to its folder.
 */
export const DATABASES = findDatabases()

/** The value for `t.test(name, { skip: … })`. */
export const skipWithoutSqlite = DATABASES.size > 0 || process.env['CI'] === 'true'
  ? false
  : 'neither node:sqlite nor better-sqlite3 is available'

function findDatabases (): Map<string, SqliteClass> {
  const found = new Map<string, SqliteClass>()
  const sqlite = process.getBuiltinModule('node:sqlite' as 'fs') as
    unknown as { DatabaseSync: SqliteClass } | undefined
  if (sqlite !== undefined) found.set('node:sqlite', sqlite.DatabaseSync)
  try {
    const BetterSqlite = require(process.env['BETTER_SQLITE3'] || 'better-sqlite3') as SqliteClass
    new BetterSqlite(':memory:').close()
    found.set('better-sqlite3', BetterSqlite)
  } catch {
    // It is not installed, or was built for another version of Node.
  }
  return found
}
