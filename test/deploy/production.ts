import { fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { buildSync } from 'esbuild'
import type { EngineStats } from '../../src/server/telemetry/stats.ts'
import type { Fault } from '../fixtures/production-routes.ts'
import { PRODUCTION_APP, readPage, ROOT } from '../helpers/manual/pages.ts'
import type { LogLine, Teardown } from '../helpers/server.ts'
import { killAtExit, ServerProcess } from '../helpers/server-process.ts'

const FIXTURES = join(import.meta.dirname, '../fixtures')
const SLEEP_IMPORT = "import { setTimeout as sleep } from 'node:timers/promises'"
/** This import hides the global of the same name. */
const FAKE_CLOCK = `
  import { setTimeout } from './production-clock.ts'
  const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))`
const IGNORE_ERRORS = 'data:text/javascript,process.on("uncaughtException", () => {})'

export interface Settings {
  readonly redisPort: number
  readonly port?: number
  readonly fault?: Fault
  /** Whether the process survives an uncaught error, as under a supervisor that only logs it. */
  readonly ignoresErrors?: boolean
}

export interface ProductionServer {
  readonly process: ServerProcess
  /** Resolves with all log entries when the process has exited. */
  readonly log: Promise<LogLine[]>
  readonly stderr: Promise<string>
}

/** Copies the production app's server.ts with the tests' `setUp`, and returns the copy's path. */
export function copyServer (t: Teardown, clock: 'fake' | 'real'): string {
  // Within the repository, so that the copy finds the built package.
  const folder = mkdtempSync(join(ROOT, 'recipe-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const source = readPage(`${PRODUCTION_APP}/src/server.ts`)
  let contents = replace(source, "'./app.ts'", "'./production-routes.ts'")
  if (clock === 'fake') contents = replace(contents, SLEEP_IMPORT, FAKE_CLOCK)
  const outfile = join(folder, 'server.mjs')
  buildSync({
    stdin: { contents, loader: 'ts', resolveDir: FIXTURES },
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    outfile
  })
  return outfile
}

/** Starts a copy, without waiting for it to listen. */
export function runCopy (
  t: Teardown, file: string, { redisPort, port = 0, fault, ignoresErrors }: Settings
): ProductionServer {
  const child = fork(file, {
    execArgv: ignoresErrors === true ? ['--import', IGNORE_ERRORS] : [],
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    env: {
      HOST: '127.0.0.1',
      PORT: String(port),
      REDIS_URL: `redis://127.0.0.1:${redisPort}`,
      FAULT: fault
    }
  })
  killAtExit(child)
  t.teardown(() => child.kill('SIGKILL'))
  const log = text(child.stdout!).then(parseLog)
  return { process: new ServerProcess(child), log, stderr: text(child.stderr!) }
}

/** Starts a copy, and resolves when it listens. */
export async function startCopy (...args: Parameters<typeof runCopy>): Promise<ProductionServer> {
  const server = runCopy(...args)
  server.process.port = await server.process.next<number>('ready', 60_000)
  return server
}

/** From now on, rooms open and close on this copy without a pause. */
export async function makeBusy ({ process: { port } }: ProductionServer): Promise<void> {
  await fetch(`http://127.0.0.1:${port}/busy`, { method: 'POST' })
}

export async function engineOf ({ process: { port } }: ProductionServer): Promise<EngineStats> {
  const response = await fetch(`http://127.0.0.1:${port}/engine`)
  return await response.json() as EngineStats
}

function replace (source: string, part: string, replacement: string): string {
  if (!source.includes(part)) throw new Error(`server.ts no longer contains: ${part}`)
  return source.replace(part, replacement)
}

function parseLog (output: string): LogLine[] {
  // A process that was killed may have written half a line.
  return output.split('\n').slice(0, -1).map((line) => JSON.parse(line))
}
