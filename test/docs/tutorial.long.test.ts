import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startProgram } from '../helpers/example.ts'
import type { Teardown } from '../helpers/server.ts'
import { watchOutput } from './output.ts'
import { namedBlocksOf, readPage, ROOT } from './pages.ts'

// Follows the tutorial in an empty folder. Instead of running `npm install`, it links the packages
// that the command names from this repository. Node 20 has a global WebSocket only behind a flag.

const page = readPage('docs/getting-started/tutorial.md')
const OLD_NODE = Number(process.versions.node.split('.')[0]) < 22

const env = (variables: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv => ({
  PATH: `${process.env['PATH']}`,
  ...(OLD_NODE ? { NODE_OPTIONS: '--experimental-websocket' } : {}),
  ...variables
})

const blocks = [...page.matchAll(/^```sh\n([^]*?)\n```$/gm)].map(([, text = '']) => text)
const [create = '', start = '', talk = '', test = '', firstNode = '', secondNode = ''] = blocks
const cwd = mkdtempSync(join(tmpdir(), 'websock-tutorial-'))
t.teardown(() => rm(cwd, { recursive: true, force: true }))

void t.test('the project compiles', async (t) => {
  t.equal(blocks.length, 6, 'this file runs every block of commands')
  await run(create.replaceAll(/^npm install .*$/gm, ''))
  for (const [, names = ''] of create.matchAll(/^npm install (?:--save-dev )?(.*)/gm)) {
    for (const name of names.split(' ')) {
      await link(name.replace(/^.*\/(fastify-websock)-\S+\.tgz$/, '$1'))
    }
  }
  await mkdir(join(cwd, 'src'))
  for (const { name, text } of namedBlocksOf(page)) {
    await writeFile(join(cwd, name.endsWith('.json') ? '' : 'src', name), text)
  }
  await t.resolves(run(start.split('\n')[0] ?? ''))
})

void t.test('its tests pass', async (t) => {
  t.match(await run(lastLine(test)), /\bpass 2\n/)
})

void t.test('the client sends a line, and reports an empty one as invalid', async (t) => {
  const server = await startNode(t, start, { PORT: '0' })
  const ann = startClient(t, `${lastLine(talk)} ${server.port}`)
  ann.type('hello')
  await t.resolves(ann.prints('ann: hello'))
  ann.type('')
  t.match(await ann.prints('not confirmed'), /text/)
})

void t.test('with Redis, a client recovers after its node restarts', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const REDIS_URL = `redis://127.0.0.1:${(await startRedis(t)).port}`
  const first = await startNode(t, firstNode, { REDIS_URL, PORT: '0' })
  const second = await startNode(t, secondNode, { REDIS_URL, PORT: '0' })
  const ann = startClient(t, `node dist/talk.js ann ${first.port}`)
  const bob = startClient(t, `node dist/talk.js bob ${second.port}`)
  await ann.prints('online: ann, bob')

  await first.stop()
  ann.type('sent while offline')
  bob.type('missed by ann')
  await bob.prints('bob: missed by ann')
  await startNode(t, firstNode, { REDIS_URL, PORT: String(first.port) })

  await t.resolves(ann.prints('(reconnected)'))
  await t.resolves(ann.prints('bob: missed by ann'))
  await t.resolves(bob.prints('ann: sent while offline'))
})

/** Starts the server of a block, with these variables instead of those in its command. */
function startNode (t: Teardown, block: string, variables: NodeJS.ProcessEnv) {
  const words = lastLine(block).split(' ').filter((word) => !word.includes('='))
  return startProgram(t, words, cwd, env(variables))
}

/** Starts the terminal client. `prints` waits for the next line that contains a string. */
function startClient (t: Teardown, command: string) {
  const [program = '', ...args] = command.split(' ')
  const child = spawn(program, args, { cwd, env: env(), stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(() => child.kill('SIGKILL'))
  return {
    type: (line: string) => child.stdin.write(`${line}\n`),
    prints: watchOutput(child.stdout)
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
