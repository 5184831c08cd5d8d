// Builds the app of the first path as a reader does: page by page, from the printed blocks and
// commands. After each page it starts the server, and tries the new example with a plain WebSocket.
import { execFile, spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { SignJWT } from 'jose'
import t, { type Test } from 'tap'
import { openPage, skipWithout } from '../../helpers/browser.ts'
import { refused } from '../../helpers/client.ts'
import { findCodeBlock, linksOf, readPage } from '../../helpers/manual/pages.ts'
import { watchOutput } from '../../helpers/output.ts'
import { until } from '../../helpers/until.ts'
import { createProject } from './project.ts'

const QUICK_START = 'docs/getting-started/quick-start.md'
const CONCEPTS = 'docs/getting-started/concepts.md'
const HANDLERS = 'docs/guides/handlers.md'
const HOOKS = 'docs/guides/hooks-and-origin.md'
const TIMERS = 'docs/guides/background-jobs.md'
const TESTING = 'docs/guides/testing.md'
const SHUTDOWN = 'docs/deployment/graceful-shutdown.md'
const PATH = [QUICK_START, CONCEPTS, HANDLERS, HOOKS, TIMERS, TESTING, SHUTDOWN]
const WITH_SECRET = 'node --env-file=.env server.mts'

// Without tap's variables, which would instrument the programs.
const env = { PATH: process.env['PATH'], HOME: process.env['HOME'] }
const pasted = new Set<string>()
let project: string
let install: Awaited<ReturnType<typeof createProject>>['install']

t.before(async () => {
  ({ project, install } = await createProject(t, readPage(QUICK_START)))
})

void t.test('the index and the "Next:" lines have the pages in the same order', async (t) => {
  const order = [...PATH, 'docs/getting-started/tutorial.md']
  t.strictSame(linksOf('docs/index.md').slice(0, order.length).map(({ path }) => path), order)
  t.strictSame(PATH.map((page) => linksOf(page).at(-1)?.path), order.slice(1))
  for (const page of PATH) t.match(readPage(page), /\nNext: .+\n$/, page)
})

void t.test('the quick start', async (t) => {
  await save(QUICK_START, 'app.mts')
  await save(QUICK_START, 'server.mts')
  await append(QUICK_START, 'readFile')
  const server = await serve(t, QUICK_START, 'node server.mts')
  await save(QUICK_START, 'client.mjs', server.port)

  // readme.test.ts compares the whole output, on a frozen clock.
  t.match(await start(t, 'node client.mjs')('ann'), /^\{"name":"ann","seconds":\d+\}$/)
  t.equal((await refused(server.url('/timer/admin'))).status, 403)
  t.equal((await refused(server.url('/timer/ann?start=soon'))).status, 400)

  await t.test('in a browser', { skip: skipWithout('chromium') }, async (t) => {
    const { page } = await openPage(t, `http://localhost:${server.port}`)
    const line = await page.waitForEvent('console', (message) => message.type() === 'log')
    t.match(line.text(), /^\{"name":"ann","seconds":\d+\}$/)
  })
})

void t.test('handlers and state', async (t) => {
  await append(HANDLERS, '/cart')
  const server = await serve(t, QUICK_START, 'node server.mts')

  const [, sent = '', received] = /sends `(.+?)` to `\/cart` receives `(.+?)`/
    .exec(readPage(HANDLERS)) ?? []
  const cart = await open(t, server.url('/cart'))
  cart.socket.send(sent)
  t.equal(await cart.next(), received)
  cart.send({ event: 'clear' })
  t.equal(await cart.next(), '{"event":"cart","items":[]}')
  for (let count = 0; count <= 100; count++) cart.socket.send(sent)
  t.equal(await cart.closed, 4000)
  await until(() => server.log().includes('"items":100,"msg":"cart closed"'))
})

void t.test('hooks and login', async (t) => {
  await runCommands(HOOKS, 'JWT_SECRET=')
  await append(HOOKS, '/rooms/:id')
  await save(HOOKS, 'token.mts')
  const app = await readFile(join(project, 'app.mts'), 'utf8')
  const limited = app.replace('await app.register(websock)\n', paste(HOOKS, 'maxConnections'))
  await writeFile(join(project, 'app.mts'), limited)
  await t.rejects(run('node server.mts'), /missing secret/, 'it does not start without a secret')
  const server = await serve(t, HOOKS, WITH_SECRET)
  const lobby = server.url('/rooms/lobby')
  const token = await signToken('bob', '1h')

  const bob = await open(t, lobby, 'bob', token)
  t.equal(await bob.next(), '{"event":"welcome"}')
  await save(HOOKS, 'chat.mjs', server.port)
  const ann = start(t, findCodeBlock(HOOKS, 'node chat.mjs'))
  t.equal(await ann('said'), '{"event":"said","from":"ann","text":"Hello!"}')
  t.equal(await bob.next(), '{"event":"said","from":"ann","text":"Hello!"}')

  await t.test('in a browser', { skip: skipWithout('chromium') }, async (t) => {
    const { page } = await openPage(t, `http://localhost:${server.port}/missing`)
    const client = await readFile(join(project, 'chat.mjs'), 'utf8')
    await page.evaluate(client.replace('process.argv.slice(2)', JSON.stringify(['bob', token])))
    t.equal(await bob.next(), '{"event":"said","from":"bob","text":"Hello!"}')
  })

  await t.test('it rejects the wrong clients', async (t) => {
    const codeOf = async (user?: string, token?: string) =>
      (await open(t, lobby, user, token)).closed
    t.equal(await codeOf(), 4401, 'no login')
    t.equal(await codeOf('bob', 'invalid'), 4401, 'a malformed token')
    t.equal(await codeOf('bob', await signToken('bob', '1h', 'another secret')), 4401, 'a forgery')
    t.equal(await codeOf('bob', await signToken('bob', '-1h')), 4401, 'an expired token')
    t.equal(await codeOf('ann', token), 4401, "another user's token")
    t.equal(await codeOf('eve', await signToken('eve', '1h')), 4403, 'not a member')
    t.equal((await refused(lobby, { origin: 'https://example.org' })).status, 403, 'another host')
  })

  await t.test('the login ends when its token expires', async (t) => {
    // On a busy machine, a short token can expire before it is checked.
    let code = 4401
    for (let seconds = 2; code === 4401 && seconds <= 32; seconds *= 2) {
      code = await (await open(t, lobby, 'bob', await signToken('bob', `${seconds}s`))).closed
    }
    t.equal(code, 3000)
  })

  bob.send({ text: 'x'.repeat(20_000) })
  t.equal(await bob.closed, 1009, 'the limits apply')
  t.match(server.log(), '/rooms/lobby')
  t.notMatch(server.log(), 'eyJ', 'the log has no token')
})

void t.test('timers and background tasks', async (t) => {
  for (const route of ['/quiz', '/support', '/news']) await append(TIMERS, route)
  const server = await serve(t, HOOKS, WITH_SECRET)

  // The tests in test/docs/guides run these routes to their end, on a frozen clock.
  const quiz = await open(t, server.url('/quiz'), 'ann', await signToken('ann', '1h'))
  t.match(await quiz.next(), /^\{"event":"time","remainingMs":\d+\}$/)
  t.equal(await (await open(t, server.url('/quiz'))).closed, 4401)

  const support = await open(t, server.url('/support'))
  support.socket.send('Hello')
  support.socket.close(1000)
  t.equal(await support.closed, 1000)

  t.equal(await (await open(t, server.url('/news'))).next(), 'No news yet')
  t.notMatch(server.log(), '"level":50')
})

void t.test('testing', async (t) => {
  await save(TESTING, 'app.test.mts')
  await save(TESTING, 'counter.test.mts')
  // The last command checks the types, so it also gets the next page's block.
  await append(SHUTDOWN, 'shutDown', 'server.mts')
  t.match(await runCommands(TESTING, 'npx tsc'), /pass 5\n.*fail 0\n/)
})

void t.test('a shutdown by signal loses no sent message', async (t) => {
  const server = await serve(t, HOOKS, WITH_SECRET)
  const quiz = await open(t, server.url('/quiz'), 'ann', await signToken('ann', '1h'))
  const answers = Array.from({ length: 300 }, (_, index) => `answer ${index}`)
  for (const answer of answers) quiz.send({ answer })
  server.child.kill('SIGTERM')

  t.equal(await quiz.closed, 1012)
  t.strictSame(await server.exited, [0, null])
  const saved = (await readFile(join(project, 'answers.jsonl'), 'utf8')).trimEnd().split('\n')
  t.strictSame(saved, answers.map((answer) => JSON.stringify({ user: 'ann', answer })))
})

void t.test('the steps above have used every example of the path', async (t) => {
  const blocks = PATH.flatMap((page) => [...readPage(page).matchAll(/^```[jt]s.*\n([^]*?)^```$/gm)])
  t.strictSame(blocks.map(([, code = '']) => code).filter((code) => !pasted.has(code)), [])
})

/** Returns a block, and records that it has been used. */
function paste (page: string, marker: string): string {
  const code = findCodeBlock(page, marker)
  pasted.add(code)
  return code
}

/** Saves a named block, with another port in place of 3001. */
async function save (page: string, name: string, port = 0): Promise<void> {
  await writeFile(join(project, name), paste(page, `[${name}]`).replace('3001', String(port)))
}

/** Appends a block to a file. A request of the server to itself gets the port that it has. */
async function append (page: string, marker: string, name = 'app.mts'): Promise<void> {
  const code = paste(page, marker).replace("'http://localhost:3001", "app.listeningOrigin + '")
  await appendFile(join(project, name), `\n${code}`)
}

/** Runs the lines of a shell block, and returns their output. Rejects if one fails. */
async function runCommands (page: string, marker: string): Promise<string> {
  let output = ''
  for (const command of findCodeBlock(page, marker).trimEnd().split('\n')) {
    if (command.startsWith('npm install')) install(command)
    else output += await run(command)
  }
  return output
}

async function run (command: string): Promise<string> {
  return (await promisify(execFile)('sh', ['-c', command], { cwd: project, env })).stdout
}

function spawnCommand (t: Test, command: string) {
  const child = spawn('sh', ['-c', `exec ${command}`], {
    cwd: project, env, stdio: ['ignore', 'pipe', 'inherit']
  })
  t.teardown(() => child.kill('SIGKILL'))
  return child
}

/** Starts a client, and returns a function that waits for its output. */
function start (t: Test, command: string) {
  return watchOutput(spawnCommand(t, command).stdout)
}

/** Starts the server with a command that the page names. */
async function serve (t: Test, page: string, command: string) {
  t.match(readPage(page), `\`${command}\``)
  const child = spawnCommand(t, command)
  const exited = once(child, 'exit')
  let log = ''
  child.stdout.on('data', (chunk) => { log += chunk })
  const listening = await watchOutput(child.stdout)('http://127.0.0.1:')
  const port = Number(/127\.0\.0\.1:(\d+)/.exec(listening)![1])
  const url = (path: string): string => `ws://127.0.0.1:${port}${path}`
  return { child, exited, port, url, log: () => log }
}

/** Opens Node's own WebSocket. `closed` resolves with the close code. */
async function open (t: Test, url: string, user?: string, token?: string) {
  const login = user === undefined ? [] : [`websock-user.${user}`, `websock-token.${token}`]
  const socket = new WebSocket(url, login)
  t.teardown(() => socket.close())
  const messages = on(socket, 'message', { close: ['close'] })
  const closed = once(socket, 'close').then(([{ code }]) => code as number)
  await Promise.race([once(socket, 'open'), closed])
  return {
    socket,
    closed,
    send: (message: object) => socket.send(JSON.stringify(message)),
    next: async (): Promise<string | undefined> => (await messages.next()).value?.[0].data
  }
}

async function signToken (user: string, lifetime: string, secret?: string): Promise<string> {
  secret ??= (await readFile(join(project, '.env'), 'utf8')).trim().replace('JWT_SECRET=', '')
  return new SignJWT().setProtectedHeader({ alg: 'HS256' }).setSubject(user)
    .setExpirationTime(lifetime).sign(new TextEncoder().encode(secret))
}
