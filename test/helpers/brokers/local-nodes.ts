import { readdirSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { localEngine } from '../../../src/engines/local-engine.ts'
import type { EngineLog } from '../../../src/index.ts'
import { skipOnWindows } from '../browser.ts'
import { startRooms } from '../pubsub/kept-rooms.ts'
import type { Teardown, TestServer } from '../server.ts'
import { startEngine } from './engines.ts'
import type { SqliteClass } from './sqlite.ts'

/** The value for the `skip` option of a test. */
export const skipWithoutLocal = skipOnWindows('localEngine')

export const Database: SqliteClass = DatabaseSync

/** Starts an app with the routes of `startRooms` on a local engine. */
export async function startNode (t: Teardown, folder: string, Class: SqliteClass = Database) {
  const node = await startRooms(t, { engine: localEngine(folder, { Database: Class }) })
  await node.app.websock.engineReady()
  return node
}

/** Starts a local engine without an app. */
export async function startLog (t: Teardown, folder: string, Class: SqliteClass = Database) {
  const node = await startEngine(t, localEngine(folder, { Database: Class }))
  return { node, log: node.log as Required<EngineLog> }
}

/** Returns a driver that rewrites the SQL passed to `exec`. */
export function rewritingDatabase (rewrite: (sql: string) => string): SqliteClass {
  return class extends Database {
    override exec (sql: string): unknown {
      return super.exec(rewrite(sql))
    }
  }
}

/** Copies the database. The returned function restores it, as an operator restores a backup. */
export function snapshotDatabase (folder: string, Class: SqliteClass = Database): () => void {
  const path = join(folder, 'log.db')
  const backupPath = join(folder, 'backup')
  const database = new Class(path)
  database.prepare('VACUUM INTO ?').run(backupPath)
  database.close()
  return () => renameSync(backupPath, path)
}

/**
 * Returns the bytes of the database and its WAL as text. Closing a file drops this process's locks
 * on it, so do not use it while another process has the database open.
 */
export function readDatabaseFiles (folder: string): string {
  return readdirSync(folder)
    .filter((name) => name.startsWith('log.db'))
    .map((name) => readFileSync(join(folder, name), 'latin1'))
    .join()
}

export function hasLogged ({ logs }: TestServer, error: RegExp): boolean {
  return logs.some(({ err }) => error.test(err?.message ?? ''))
}
