import { execFileSync } from 'node:child_process'
import { existsSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type * as Client from '../../src/client/index.ts'
import type * as Local from '../../src/engines/local-engine.ts'
import type * as Postgres from '../../src/engines/postgres-engine.ts'
import type * as Redis from '../../src/engines/redis-engine.ts'
import type * as Websock from '../../src/index.ts'
import { createFolder } from '../helpers/brokers.ts'
import type { Teardown } from '../helpers/server.ts'

const ROOT = join(__dirname, '../..')

/** The exports of one version: its main entry, and its Redis, local and PostgreSQL engines. */
export type Release = typeof Websock & typeof Redis & typeof Local & typeof Postgres

export function loadCurrent (): Release { return load(ROOT) }

/** Loads the source of a released commit into this process. */
export function loadRelease (t: Teardown, commit: string): Release {
  return load(extractSource(t, commit))
}

/** Loads the client of a released commit into this process. */
export function loadReleasedClient (t: Teardown, commit: string): typeof Client {
  return require(join(extractSource(t, commit), 'src/client/index.ts'))
}

function extractSource (t: Teardown, commit: string): string {
  const folder = createFolder(t)
  const input = execFileSync('git', ['archive', commit, 'src'], { cwd: ROOT, maxBuffer: 2 ** 28 })
  execFileSync('tar', ['x'], { cwd: folder, input })
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

function load (root: string): Release {
  const entries = [
    'index', 'engines/redis-engine', 'engines/local-engine', 'engines/postgres-engine'
  ]
  // Releases before 0.5.0 have no PostgreSQL engine.
  const files = entries.map((entry) => join(root, `src/${entry}.ts`)).filter(existsSync)
  return Object.assign({}, ...files.map((file) => require(file)))
}
