// Runs the files of the recipe "Plain clients in Python and a browser" as they are printed.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'
import type { Page } from 'playwright-core'
import type { Test } from 'tap'
import { openPage } from '../../helpers/browser.ts'
import { createFolder } from '../../helpers/brokers.ts'
import { findCodeBlock, namedBlocksOf, readPage, ROOT } from '../../helpers/manual/pages.ts'
import { watchOutput } from '../../helpers/output.ts'
import { killAtExit } from '../../helpers/server-process.ts'
import { untilAnswered } from '../../helpers/until.ts'

const RECIPE = 'example/recipes/plain-clients.md'
const QUICK_START = 'docs/getting-started/quick-start.md'
const HOOKS = 'docs/guides/hooks-and-origin.md'
const SHUTDOWN = 'docs/deployment/graceful-shutdown.md'
const PASSWORD = 'open sesame'

/** Longer than the clients need to notice a dead link, and to back off. */
const TIMEOUT_MS = 90_000

export type Node = Awaited<ReturnType<typeof startNode>>

/** Returns a reason to skip a test without Python's `websockets`. With CI=true it fails instead. */
export function skipWithoutPython (): string | false {
  const { status } = spawnSync('python3', ['-c', 'import websockets.sync.client'])
  return status !== 0 && process.env['CI'] !== 'true' && 'python3 with websockets is missing'
}

/**
 * Saves the first path's app with its limits, and the recipe's files, in a new folder. `extra` is
 * appended to the app.
 */
export function createProject (t: Test, extra = ''): string {
  const project = createFolder(t)
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(ROOT, join(project, 'node_modules/fastify-websock'))
  for (const name of ['@fastify', 'fastify', 'redis', 'typebox']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name))
  }

  const withLimits = findCodeBlock(HOOKS, 'maxConnections').replace('{\n', '{\n  engine,\n')
  const app = [
    "import { redisEngine } from 'fastify-websock/redis'",
    "import { createClient } from 'redis'",
    'const { REDIS_URL: url } = process.env',
    'const engine = url === undefined ? undefined : redisEngine(createClient({ url }))',
    findCodeBlock(QUICK_START, '[app.mts]').replace('await app.register(websock)\n', withLimits),
    findCodeBlock(QUICK_START, 'readFile'),
    findCodeBlock(HOOKS, '/rooms/:id'),
    findCodeBlock(RECIPE, '/rooms/:room/points'),
    extra
  ]
  const server = [
    findCodeBlock(QUICK_START, '[server.mts]').replace('3001', '0'),
    findCodeBlock(SHUTDOWN, 'shutDown')
  ]
  writeFileSync(join(project, 'app.mts'), app.join('\n'))
  writeFileSync(join(project, 'server.mts'), server.join('\n'))
  for (const { name, text } of namedBlocksOf(readPage(RECIPE))) {
    writeFileSync(join(project, name), text)
  }
  return project
}

export async function startNode (t: Test, project: string, env: Record<string, string> = {}) {
  const child = start(t, project, [process.execPath, 'server.mts'], {
    JWT_SECRET: 'a secret', PASSWORD, ...env
  })
  child.stderr.pipe(process.stderr, { end: false })
  const exited = once(child, 'exit')
  let log = ''
  child.stdout.on('data', (chunk) => { log += chunk })
  const listening = await watchOutput(child.stdout)('http://127.0.0.1:')
  return {
    port: Number(/127\.0\.0\.1:(\d+)/.exec(listening)![1]),
    /** Counts the occurrences of a string in the log. */
    countInLog: (text: string) => log.split(text).length - 1,
    /** Resolves with the exit code. */
    async stop (signal: NodeJS.Signals): Promise<number | null> {
      child.kill(signal)
      return (await exited)[0]
    }
  }
}

/** Runs tablet.py against another port. `edit` can change the program. */
export function startTablet (
  t: Test, project: string, port: number,
  { password = PASSWORD, edit = (program: string) => program } = {}
) {
  const program = edit(findCodeBlock(RECIPE, '[tablet.py]').replaceAll('3001', String(port)))
  // A deprecated use of the library is an error.
  const command = ['python3', '-W', 'error::DeprecationWarning', '-c', program]
  const child = start(t, project, command, { PASSWORD: password })
  const tablet = {
    stdin: child.stdin,
    lines: createInterface({ input: child.stdout }),
    saved: 0,
    log: '',
    exited: once(child, 'close').then(([code]) => code as number | null)
  }
  tablet.lines.on('line', (line) => { if (line === 'Saved') tablet.saved++ })
  child.stderr.on('data', (chunk) => { tablet.log += chunk })
  return tablet
}

/** Opens scoreboard.html. `prepare` receives the empty page first. */
export async function openScoreboard (
  t: Test, port: number,
  { password = PASSWORD, prepare = async (_page: Page): Promise<unknown> => undefined } = {}
) {
  const { page } = await openPage(t, 'about:blank')
  await prepare(page)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('dialog', (dialog) => dialog.accept(password))
  let sockets = 0
  page.on('websocket', () => { sockets++ })
  await page.goto(`http://127.0.0.1:${port}/scoreboard.html`)
  return {
    page,
    errors,
    countSockets: () => sockets,
    readTotal: async () => Number(await page.textContent('#total')),
    readStatus: () => page.textContent('#status')
  }
}

/** Returns the points in the order in which they were saved. */
export function readSaved (project: string): number[] {
  using db = new DatabaseSync(join(project, 'scores.db'), { timeout: 20_000 })
  const rows = db.prepare('SELECT points FROM points ORDER BY rowid').all()
  return rows.map(({ points }) => points as number)
}

export async function eventually (condition: () => boolean | Promise<boolean>): Promise<void> {
  const ask = async () => await condition() || `not ${String(condition)}`
  await untilAnswered(ask, (answer) => answer === true, TIMEOUT_MS)
}

function start (t: Test, cwd: string, [name, ...args]: string[], env: Record<string, string>) {
  // Without tap's variables, which would instrument the programs.
  const child = spawn(name!, args, { cwd, env: { PATH: process.env['PATH'], ...env } })
  killAtExit(child)
  t.teardown(() => child.kill('SIGKILL'))
  return child
}
