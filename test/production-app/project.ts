// Sets up the project of the page "A production app" with that page's commands.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseEnv, promisify } from 'node:util'
import type { Test } from 'tap'
import type { Broker } from '../helpers/brokers.ts'
import { startPostgres, type PostgresServer } from '../helpers/brokers/postgres.ts'
import { findCodeBlock } from '../helpers/manual/pages.ts'
import { pin } from '../helpers/npm.ts'
import { watchOutput } from '../helpers/output.ts'
import { pack } from '../helpers/pack.ts'
import type { Teardown } from '../helpers/server.ts'
import { killAtExit } from '../helpers/server-process.ts'

export const PAGE = 'docs/getting-started/tutorial.md'

export interface Project {
  readonly folder: string
  readonly postgres: PostgresServer
  readonly secret: string
  /** The broker, if it is not the database. */
  readonly redis?: Broker
}

export type AppNode = Awaited<ReturnType<typeof startNode>>

/** Installs from the npm registry, so that a package that is missing from the page fails a test. */
export async function installProject (t: Teardown): Promise<Project> {
  const parent = await mkdtemp(join(tmpdir(), 'websock-production-'))
  t.teardown(() => rm(parent, { recursive: true, force: true }))
  const { tarball } = await pack(parent)
  const folder = join(parent, 'lists')
  await mkdir(folder)
  await runShell(folder, pinInstalls(findCodeBlock(PAGE, 'npm init').replace(/\S+\.tgz/, tarball)))

  const postgres = await startPostgres(t)
  await runShell(folder, findCodeBlock(PAGE, 'psql').replace(/postgres:\/\/\S+/, postgres.url))
  const secret = parseEnv(await readFile(join(folder, '.env'), 'utf8'))['JWT_SECRET'] ?? ''
  return { folder, postgres, secret }
}

/** Gives the packages in these commands the versions that the repository is tested with. */
export function pinInstalls (commands: string): string {
  const pinArgument = (name: string) => /^-|\.tgz$/.test(name) ? name : pin(name)
  return commands
    .replace(/(?<=^npm install ).+/gm, (names) => names.split(' ').map(pinArgument).join(' '))
    .replace(/^npm (un)?install/gm, '$& --no-audit')
}

/** Checks the project's types, and runs its own test. */
export async function checkProject (t: Test, { folder }: Project): Promise<void> {
  t.equal(await runShell(folder, 'npx tsc'), '', 'has no type error')
  t.match(await runShell(folder, findCodeBlock(PAGE, '--test')), /\bpass 1\n/, 'passes its test')
}

/** Runs commands, and resolves with their output. Rejects with it if one of them fails. */
export async function runShell (cwd: string, commands: string): Promise<string> {
  // Under tap's NODE_OPTIONS, each child would load tap's own modules.
  const env = { ...process.env, NODE_OPTIONS: '' }
  try {
    return (await promisify(execFile)('bash', ['-ec', commands], { cwd, env })).stdout
  } catch (error) {
    throw new Error(`${commands}\n${(error as { stdout: string }).stdout}`, { cause: error })
  }
}

/** Starts a node, and resolves when it listens. */
export async function startNode (t: Teardown, project: Project, variables: NodeJS.ProcessEnv = {}) {
  const child = startScript(t, project, 'src/server.ts', {
    HOST: '127.0.0.1', PORT: '0', ...variables
  })
  const exited = once(child, 'exit')
  const line = await watchOutput(child.stdout)('listening at')
  return {
    port: Number(/127\.0\.0\.1:(\d+)/.exec(line)?.[1]),
    /** Resolves with the exit code. */
    async stop (signal: NodeJS.Signals): Promise<number | null> {
      child.kill(signal)
      return (await exited)[0]
    }
  }
}

/** Starts the terminal client. `prints` waits for the next line that contains a string. */
export function startTerminal (t: Teardown, project: Project, args: string) {
  const child = startScript(t, project, `src/terminal.ts ${args}`)
  return {
    type: (line: string) => child.stdin.write(`${line}\n`),
    prints: watchOutput(child.stdout)
  }
}

function startScript (t: Teardown, { folder }: Project, command: string, variables = {}) {
  const child = spawn('node', ['--env-file=.env', ...command.split(' ')], {
    cwd: folder,
    env: { PATH: process.env['PATH'], ...variables },
    stdio: ['pipe', 'pipe', 'inherit']
  })
  killAtExit(child)
  t.teardown(() => child.kill('SIGKILL'))
  return child
}
