import { createRequire } from 'node:module'
import { DatabaseSync } from 'node:sqlite'
import type { LocalEngineOptions } from '../../../src/engines/local-engine.ts'

const require = createRequire(import.meta.url)

export type SqliteClass = NonNullable<LocalEngineOptions['Database']>

/**
 * The SQLite classes available for localEngine. better-sqlite3 is not a dependency: run
 * `npm install --no-save better-sqlite3`, or set BETTER_SQLITE3 to its folder.
 */
export const DATABASES = findDatabases()

function findDatabases (): Map<string, SqliteClass> {
  const found = new Map<string, SqliteClass>([['node:sqlite', DatabaseSync]])
  try {
    const BetterSqlite = require(process.env['BETTER_SQLITE3'] || 'better-sqlite3') as SqliteClass
    new BetterSqlite(':memory:').close()
    found.set('better-sqlite3', BetterSqlite)
  } catch {
    // It is not installed, or was built for another version of Node.
  }
  return found
}
