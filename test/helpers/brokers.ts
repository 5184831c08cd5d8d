import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { findProgram } from './browser.ts'
import { killAtExit } from './server-process.ts'
import type { Teardown } from './server.ts'

const START_TIMEOUT_MS = 15_000

/** Creates a temporary folder with a path that is short enough to hold Unix sockets. */
export function createFolder (t: Teardown): string {
  // The default temporary folder of macOS is too long.
  const parent = process.platform === 'darwin' ? '/tmp' : tmpdir()
  const folder = mkdtempSync(join(parent, 'websock-test-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

export interface Program {
  readonly name: string
  readonly args: (port: number, folder: string) => readonly string[]
  readonly ready: RegExp
  readonly taken: RegExp
  /** The OS user to run the program as. Default: the user that runs the test. */
  readonly user?: Pick<SpawnOptions, 'uid' | 'gid'>
}

export const REDIS: Program = {
  name: 'redis-server',
  args: (port, folder) => [
    '--port', `${port}`, '--bind', '127.0.0.1', '--dir', folder, '--save', '', '--appendonly', 'no'
  ],
  ready: /Ready to accept connections/,
  taken: /Address already in use/
}

const NATS: Program = {
  name: 'nats-server',
  args: (port) => ['-a', '127.0.0.1', '-p', `${port}`],
  ready: /Server is ready/,
  taken: /address already in use/
}

/** A broker in a separate process, on a free port of 127.0.0.1, without persistence. */
export class Broker {
  readonly program: Program
  readonly port: number
  readonly folder: string
  #child: ChildProcess | undefined

  constructor (program: Program, port: number, folder: string) {
    this.program = program
    this.port = port
    this.folder = folder
  }

  /** The process id. Undefined while the broker is not running. */
  get pid (): number | undefined { return this.#child?.pid }

  /** Resolves when the broker is listening. Rejects if it exits first. */
  async start (): Promise<void> {
    const path = findProgram(this.program.name)
    if (path === undefined) throw new Error(`${this.program.name} is not on the PATH`)
    const child = spawn(path, this.program.args(this.port, this.folder), {
      stdio: ['ignore', 'pipe', 'pipe'], cwd: this.folder, ...this.program.user
    })
    this.#child = child
    killAtExit(child)
    await untilPrinted(child, this.program)
  }

  stop (): Promise<void> { return this.#end('SIGTERM') }

  kill (): Promise<void> { return this.#end('SIGKILL') }

  async restart (): Promise<void> {
    await this.kill()
    await this.start()
  }

  /** Makes the broker reload its configuration, and waits until its output matches `done`. */
  async reload (done: RegExp): Promise<void> {
    const child = this.#child
    if (child === undefined) throw new Error(`${this.program.name} is not running`)
    const printed = untilPrinted(child, { name: this.program.name, ready: done })
    child.kill('SIGHUP')
    await printed
  }

  signal (signal: NodeJS.Signals): void { this.#child?.kill(signal) }

  /**
   * Suspends the process. Waits until all threads have stopped, because any could still respond.
   */
  async freeze (): Promise<void> {
    const child = this.#child
    child?.kill('SIGSTOP')
    while (
      child?.pid !== undefined && child.exitCode === null && existsSync('/proc/self/stat') &&
      !isStopped(child.pid)
    ) await nextTurn()
  }

  thaw (): void { this.#child?.kill('SIGCONT') }

  async #end (signal: NodeJS.Signals): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const exited = once(child, 'exit')
    child.kill(signal)
    // A stopped process handles SIGTERM only after SIGCONT.
    child.kill('SIGCONT')
    await exited
  }
}

export async function startRedis (t: Teardown): Promise<Broker> {
  return startBroker(t, REDIS)
}

export async function startNats (
  t: Teardown,
  args: readonly string[] = [],
  prepare?: (folder: string) => Promise<void>
): Promise<Broker> {
  return startBroker(t, { ...NATS, args: (...given) => [...NATS.args(...given), ...args] }, prepare)
}

export async function createRedis (t: Teardown): Promise<Broker> {
  return createBroker(t, REDIS)
}

/**
 * Starts a broker that is killed when the test ends. `prepare` is the content of `sentinel.conf`,
 * or a function that sets up the broker's folder.
 */
export async function startBroker (
  t: Teardown,
  program: Program,
  prepare?: string | ((folder: string) => Promise<void>)
): Promise<Broker> {
  for (let attempt = 1; ; attempt++) {
    const broker = await createBroker(t, program)
    if (typeof prepare === 'string') await writeFile(join(broker.folder, 'sentinel.conf'), prepare)
    else await prepare?.(broker.folder)
    try {
      await broker.start()
      return broker
    } catch (error) {
      // Another process may have taken the port since it was found.
      if (attempt === 5 || !program.taken.test((error as Error).message)) throw error
    }
  }
}

async function createBroker (t: Teardown, program: Program): Promise<Broker> {
  const folder = await mkdtemp(join(tmpdir(), 'websock-broker-'))
  const broker = new Broker(program, await findFreePort(), folder)
  t.teardown(async () => {
    await broker.kill()
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  return broker
}

/** Waits for the expected output. Rejects with the latest output on exit or timeout. */
async function untilPrinted (
  child: ChildProcess, { name, ready }: Pick<Program, 'name' | 'ready'>
): Promise<void> {
  const printed: string[] = []
  await new Promise<void>((resolve, reject) => {
    const fail = (why: string) => (): void => {
      clearTimeout(timer)
      reject(new Error(`${name} ${why}:\n${printed.slice(-50).join('\n')}`))
    }
    const timer = setTimeout(fail(`did not print ${ready}`), START_TIMEOUT_MS)
    child.once('error', reject)
    // `close` instead of `exit`, because output can still arrive after `exit`.
    child.once('close', fail('ended'))
    for (const input of [child.stdout, child.stderr]) {
      if (input === null) continue
      createInterface({ input }).on('line', (line) => {
        printed.push(line)
        if (!ready.test(line)) return
        clearTimeout(timer)
        resolve()
      })
    }
  })
}

/**
 * Finds a free port below the ephemeral range, so that no client takes it while a broker restarts.
 * No other test is given the same port until this process exits.
 */
export async function findFreePort (): Promise<number> {
  const port = randomInt(12_000, 32_000)
  try {
    await reserve(port)
    const server = createServer().listen(port, '127.0.0.1')
    await once(server, 'listening')
    await once(server.close(), 'close')
    return port
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    return findFreePort()
  }
}

/** Binds the UDP port of the same number, as a lock between processes that leaves TCP free. */
async function reserve (port: number): Promise<void> {
  const lock = createSocket('udp4').bind(port, '127.0.0.1').unref()
  await once(lock, 'listening')
}

/** In /proc the state of a thread follows its name in parentheses (proc(5)). */
function isStopped (pid: number): boolean {
  const threads = `/proc/${pid}/task`
  return readdirSync(threads).every((thread) =>
    /\) T /.test(readFileSync(`${threads}/${thread}/stat`, 'latin1'))
  )
}
