import { execFile, execFileSync, type SpawnOptions } from 'node:child_process'
import {
  mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync
} from 'node:fs'
import { chown, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { Client, Pool, type PoolConfig } from 'pg'
import { startBroker, type Broker, type Program } from '../brokers.ts'
import { findProgram } from '../browser.ts'
import type { Teardown } from '../server.ts'
import { until } from '../until.ts'

/** A PostgreSQL server with the superuser `test`, which needs no password. */
export class PostgresServer {
  readonly #broker: Broker
  #isFrozen = false

  constructor (broker: Broker) {
    this.#broker = broker
  }

  get port (): number { return this.#broker.port }
  get folder (): string { return this.#broker.folder }
  get url (): string { return `postgres://test@127.0.0.1:${this.port}/postgres` }

  /** Runs SQL as the superuser, on a new connection. */
  async query <Row = any>(text: string, ...values: unknown[]): Promise<Row[]> {
    const client = new Client(this.url)
    await client.connect()
    try {
      return (await client.query(text, values)).rows
    } finally {
      await client.end()
    }
  }

  /** Changes a setting of the whole server, including its open connections. */
  async configure (setting: string, value: string): Promise<void> {
    await this.query(`ALTER SYSTEM SET ${setting} = '${value}'`)
    await this.query('SELECT pg_reload_conf()')
    await until(async () => (await this.query(`SHOW ${setting}`))[0][setting] === value)
  }

  /** Runs a client program, such as `pg_dump`, against this server. Resolves with its output. */
  async run (program: string, ...args: string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(pathOf(program), [`--dbname=${this.url}`, ...args])
    return stdout
  }

  start (): Promise<void> { return this.#broker.start() }

  /** Shuts down immediately. Unlike SIGKILL, that releases the server's shared memory. */
  async stop (): Promise<void> {
    if (this.#isFrozen) this.thaw()
    this.#broker.signal('SIGQUIT')
    await this.#broker.stop()
  }

  /** Kills all processes of the server. */
  async crash (): Promise<void> {
    await this.#broker.freeze()
    const backends = this.#signalBackends('SIGKILL')
    await this.#broker.kill()
    this.#isFrozen = false
    await until(() => backends.every((pid) => /^[ZX]?$/.test(statusOf(pid).state)))
  }

  /** Crashes, and starts again without any data. */
  async restartEmpty (): Promise<void> {
    await this.crash()
    for (const name of readdirSync(this.folder)) {
      // The next server uses this file to find and release the previous one's shared memory.
      if (name !== 'postmaster.pid') await rm(join(this.folder, name), { recursive: true })
    }
    await copyEmptyCluster(this.folder)
    await this.start()
  }

  /** Like `crash`, this needs /proc to find the server's processes. */
  async freeze (): Promise<void> {
    this.#isFrozen = true
    await this.#broker.freeze()
    const backends = this.#signalBackends('SIGSTOP')
    await until(() => backends.every((pid) => /^[TZX]?$/.test(statusOf(pid).state)))
  }

  thaw (): void {
    this.#isFrozen = false
    this.#signalBackends('SIGCONT')
    this.#broker.thaw()
  }

  /** Returns the ids of the signalled processes, which are the children of this server. */
  #signalBackends (signal: NodeJS.Signals): number[] {
    const { pid: server } = this.#broker
    if (server === undefined) return []
    const backends = readdirSync('/proc').map(Number)
      .filter((pid) => pid > 0 && statusOf(pid).parent === server)
    for (const pid of backends) {
      try {
        process.kill(pid, signal)
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    return backends
  }
}

/** Starts an empty server. It is stopped when the test ends. */
export function startPostgres (t: Teardown): Promise<PostgresServer> {
  return startWith(t, copyEmptyCluster)
}

/** Starts a streaming replica of a server. `SELECT pg_promote()` makes it a primary. */
export function startStandby (t: Teardown, primary: PostgresServer): Promise<PostgresServer> {
  const args = ['--dbname', primary.url, '--write-recovery-conf', '--checkpoint=fast', '--no-sync']
  return startWith(t, (folder) => runAsServer(pathOf('pg_basebackup'), [...args, '-D', folder]))
}

/** Creates a pool for a port of 127.0.0.1. It is ended when the test ends. */
export function createPool (t: Teardown, port: number, config: PoolConfig = {}): Pool {
  const pool = new Pool({ host: '127.0.0.1', port, user: 'test', database: 'postgres', ...config })
  // Tests kill servers, which makes idle connections fail.
  pool.on('error', () => {})
  t.teardown(() => pool.end())
  return pool
}

/** Returns a pool that connects to the server through a new PgBouncer. */
export async function startPgBouncer (
  t: Teardown, server: PostgresServer, mode: 'session' | 'transaction'
): Promise<Pool> {
  const { port } = await startBroker(t, {
    name: 'pgbouncer',
    user: userOfPostgres(),
    ready: /process up/,
    taken: /Address already in use/,
    // PgBouncer takes its port from a file only.
    args: (port, folder) => {
      writeFileSync(join(folder, 'pgbouncer.ini'), [
        '[databases]',
        `* = host=127.0.0.1 port=${server.port} user=test`,
        '[pgbouncer]',
        'listen_addr = 127.0.0.1',
        `listen_port = ${port}`,
        'unix_socket_dir =',
        'auth_type = any',
        `pool_mode = ${mode}`
      ].join('\n'))
      return ['pgbouncer.ini']
    }
  }, giveToServer)
  return createPool(t, port)
}

let databases = 0

/** Creates an empty database and a pool for it, so that tests can share a server. */
export async function createDatabase (t: Teardown, server: PostgresServer): Promise<Pool> {
  const database = `test_${++databases}`
  await server.query(`CREATE DATABASE ${database}`)
  return createPool(t, server.port, { database })
}

/** PostgreSQL and PgBouncer refuse to run as root, so root runs them as `postgres`. */
export function userOfPostgres (): Pick<SpawnOptions, 'uid' | 'gid'> {
  if (process.getuid?.() !== 0) return {}
  const id = (flag: string): number => Number(execFileSync('id', [flag, 'postgres']))
  return { uid: id('-u'), gid: id('-g') }
}

/** Transfers ownership of a file or folder to the user that runs the server. */
export async function giveToServer (path: string): Promise<void> {
  const { uid, gid } = userOfPostgres()
  if (uid !== undefined && gid !== undefined) await chown(path, uid, gid)
}

const POSTGRES: Program = {
  name: 'postgres',
  args: (port, folder) => ['-D', folder, '-h', '127.0.0.1', '-p', `${port}`, '-k', '', '-F'],
  ready: /ready to accept (read-only )?connections/,
  taken: /Address already in use/
}

async function startWith (
  t: Teardown, fillFolder: (folder: string) => Promise<void>
): Promise<PostgresServer> {
  const broker = await startBroker(t, { ...POSTGRES, user: userOfPostgres() }, async (folder) => {
    await giveToServer(folder)
    await fillFolder(folder)
  })
  const server = new PostgresServer(broker)
  t.teardown(() => server.stop())
  return server
}

let emptyCluster: Promise<string> | undefined

/** `initdb` takes seconds, so it runs once per test file. */
async function copyEmptyCluster (folder: string): Promise<void> {
  emptyCluster ??= createEmptyCluster()
  await runAsServer('cp', ['-R', `${await emptyCluster}/.`, folder])
}

async function createEmptyCluster (): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'websock-postgres-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  await giveToServer(folder)
  await runAsServer(pathOf('initdb'), [
    '-D', folder, '-U', 'test', '-A', 'trust', '--encoding=UTF8', '--locale=C', '--no-sync'
  ])
  return folder
}

async function runAsServer (path: string, args: readonly string[]): Promise<void> {
  await promisify(execFile)(path, args, { ...userOfPostgres(), cwd: tmpdir() })
}

/** Debian installs all PostgreSQL programs next to the server, but only some on the PATH. */
function pathOf (program: string): string {
  const server = findProgram('postgres')
  if (server === undefined) throw new Error('postgres is not on the PATH')
  return join(dirname(realpathSync(server)), program)
}

/** Reads a process's status from /proc (proc(5)). The state is empty if it has ended. */
function statusOf (pid: number): { state: string, parent: number } {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
    const [state = '', parent] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return { state, parent: Number(parent) }
  } catch {
    return { state: '', parent: 0 }
  }
}
