import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { findFreePort, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startProgram } from '../helpers/example.ts'
import { parsePackage } from '../helpers/npm.ts'
import type { Teardown } from '../helpers/server.ts'
import { watchOutput } from './output.ts'
import { readPage, ROOT } from './pages.ts'
import { filesByStep, type Library } from './tutorial-steps.ts'

// Follows the tutorial in an empty folder. Instead of running `npm install`, it links the packages
// that the command names from this repository.
// Each step has its own folder in src/, so that one run of the compiler checks them all.

const page = readPage('docs/getting-started/tutorial.md')

const env = (variables: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv => ({
  PATH: `${process.env['PATH']}`,
  ...variables
})

const blocks = [...page.matchAll(/^```sh\n([^]*?)\n```$/gm)].map(([, text = '']) => text)
const [create = '', start = '', talk = '', test = '', firstNode = '', secondNode = ''] = blocks
const LAST_STEP = 13
const cwd = mkdtempSync(join(tmpdir(), 'websock-tutorial-'))
t.teardown(() => rm(cwd, { recursive: true, force: true }))

void t.test('every step compiles, and so does the finished app with zod', async (t) => {
  t.equal(blocks.length, 7, 'this file runs every block of commands')
  await run(create.replaceAll(/^npm install .*$/gm, ''))
  for (const [, names = ''] of page.matchAll(/^npm install (?:--save-dev )?(.*)/gm)) {
    for (const { name } of names.split(' ').map(parsePackage)) {
      await link(name.replace(/^.*\/(fastify-websock)-\S+\.tgz$/, '$1'))
    }
  }
  const steps = filesByStep(page, 'typebox')
  t.equal(steps.length, LAST_STEP)
  for (const [index, files] of steps.entries()) {
    await save(join(cwd, 'src', folderOf(index + 1, 'typebox')), files)
  }
  await save(join(cwd, 'src', folderOf(LAST_STEP, 'zod')), filesByStep(page, 'zod').at(-1)!)
  await t.resolves(run(start.split('\n')[0] ?? ''))
})

void t.test('step 3 serves the console', async (t) => {
  const server = await startNode(t, inStep(3, start))
  t.match(await (await fetch(server.http('/docs/json'))).text(), 'greet')
})

void t.test('step 4 prints the result of the query', async (t) => {
  const { ann } = await startStep(t, 4)
  t.equal(await ann.prints('Welcome'), 'Welcome to lobby, ann')
})

void t.test('step 5 reports an empty line as invalid', async (t) => {
  const { ann } = await startStep(t, 5)
  ann.type('')
  t.match(await ann.prints('not confirmed'), /text/)
})

void t.test('step 6 delivers a line to another client', async (t) => {
  const { ann, connect } = await startStep(t, 6)
  await ann.prints('(joined)')
  connect('bob').type('hello')
  await t.resolves(ann.prints('bob: hello'))
})

void t.test('step 7 replays a line to a later client', async (t) => {
  const { ann, connect } = await startStep(t, 7)
  ann.type('hello')
  await ann.prints('ann: hello')
  await t.resolves(connect('bob').prints('ann: hello'))
})

void t.test('step 8 delivers a line that was typed while the server was down', async (t) => {
  const { ann, server } = await startStep(t, 8)
  await ann.prints('(joined)')
  await server.stop()
  ann.type('hello')
  await startNode(t, inStep(8, start), { PORT: String(server.port) })
  await t.resolves(ann.prints('ann: hello'))
})

void t.test('step 9 reports who comes and goes', async (t) => {
  const { ann, connect } = await startStep(t, 9)
  await ann.prints('(online: ann)')
  const bob = connect('bob')
  await t.resolves(ann.prints('(bob is online)'))
  bob.stop()
  await t.resolves(ann.prints('(bob is offline)'))
})

void t.test('step 10 prints the words of the stream', async (t) => {
  const { ann } = await startStep(t, 10)
  ann.type('/countdown')
  await t.resolves(ann.prints('three'))
  await t.resolves(ann.prints('two'))
})

void t.test('step 11 rejects a join of the staff room', async (t) => {
  const { connect } = await startStep(t, 11)
  const line = await connect('ann', 'staff').prints('chat ended')
  t.equal(line, '(chat ended: You may not enter staff)')
})

void t.test('the tests of step 12 pass, with TypeBox and with zod', async (t) => {
  t.match(await run(inStep(12, test)), /\bpass 2\n/)
  t.match(await run(inStep(LAST_STEP, test, 'zod')), /\bpass 2\n/)
})

void t.test('in step 13, a client recovers after its node restarts', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const REDIS_URL = `redis://127.0.0.1:${(await startRedis(t)).port}`
  const first = await startNode(t, inStep(13, firstNode), { REDIS_URL })
  const second = await startNode(t, inStep(13, secondNode), { REDIS_URL })
  const ann = startClient(t, inStep(13, `node src/talk.ts ann lobby ${first.port}`))
  await ann.prints('(joined)')
  const bob = startClient(t, inStep(13, `node src/talk.ts bob lobby ${second.port}`))
  await ann.prints('(bob is online)')

  await first.stop()
  ann.type('sent while offline')
  bob.type('missed by ann')
  await bob.prints('bob: missed by ann')
  await startNode(t, inStep(13, firstNode), { REDIS_URL, PORT: String(first.port) })

  await t.resolves(ann.prints('(recovered)'))
  await t.resolves(ann.prints('bob: missed by ann'))
  await t.resolves(bob.prints('ann: sent while offline'))
})

function folderOf (step: number, library: Library): string {
  return `${library}-${step}`
}

/** Returns the last command of a block, for the files of a step. */
function inStep (step: number, block: string, library: Library = 'typebox'): string {
  return lastLine(block).replace('src/', `src/${folderOf(step, library)}/`)
}

async function save (folder: string, files: ReadonlyMap<string, string>): Promise<void> {
  await mkdir(folder)
  for (const [name, text] of files) {
    await writeFile(join(name === 'tsconfig.json' ? cwd : folder, name), text)
  }
}

/** Starts the server of a step and Ann's client. `connect` starts another client. */
async function startStep (t: Teardown, step: number) {
  const server = await startNode(t, inStep(step, start))
  const connect = (nick: string, room = 'lobby') =>
    startClient(t, inStep(step, talk).replace(/ann$/, `${nick} ${room} ${server.port}`))
  return { server, connect, ann: connect('ann') }
}

/** Starts a server on a free port, with these variables instead of those in its command. */
async function startNode (t: Teardown, command: string, variables: NodeJS.ProcessEnv = {}) {
  const words = command.split(' ').filter((word) => !word.includes('='))
  return startProgram(t, words, cwd, env({ PORT: String(await findFreePort()), ...variables }))
}

/** Starts the terminal client. `prints` waits for the next line that contains a string. */
function startClient (t: Teardown, command: string) {
  const [program = '', ...args] = command.split(' ')
  const child = spawn(program, args, { cwd, env: env(), stdio: ['pipe', 'pipe', 'inherit'] })
  const stop = (): boolean => child.kill('SIGKILL')
  t.teardown(stop)
  return {
    type: (line: string) => child.stdin.write(`${line}\n`),
    prints: watchOutput(child.stdout),
    stop
  }
}

function lastLine (block: string): string {
  return block.slice(block.lastIndexOf('\n') + 1)
}

/** Runs commands in a shell and returns their output. Rejects with it if one of them fails. */
async function run (commands: string): Promise<string> {
  const child = spawn('bash', ['-ec', commands], { cwd, env: env() })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => { output += chunk })
  }
  const [code] = await once(child, 'close')
  if (code !== 0) throw new Error(`${commands}\nended with ${code}:\n${output}`)
  return output
}

async function link (name: string): Promise<void> {
  const from = name === 'fastify-websock' ? ROOT : join(ROOT, 'node_modules', name)
  const to = join(cwd, 'node_modules', name)
  await mkdir(dirname(to), { recursive: true })
  await symlink(from, to)
  if (name !== 'typescript') return
  await mkdir(join(cwd, 'node_modules/.bin'))
  await symlink(join(from, 'bin/tsc'), join(cwd, 'node_modules/.bin/tsc'))
}
