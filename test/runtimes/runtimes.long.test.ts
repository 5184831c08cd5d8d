import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { createFolder } from '../helpers/brokers.ts'
import { findProgram, skipOnWindows, skipWithout } from '../helpers/browser.ts'
import { connect, refused } from '../helpers/client.ts'
import { lockedVersionOf, runNpm } from '../helpers/npm.ts'
import { CAMPAIGN } from '../helpers/scale.ts'
import { killAtExit } from '../helpers/server-process.ts'
import { until } from '../helpers/until.ts'

// A black-box suite: server.mjs runs on each runtime with the packed package, and this process
// talks to it as a client. sqlite-faults.mjs runs there too, and prints what it has observed.

const MIB = 1024 * 1024
const RUNTIMES = { bun: [], deno: ['run', '--allow-all'] }

let project: string | undefined
t.teardown(() => {
  if (project !== undefined) rmSync(project, { recursive: true, force: true })
})

for (const [runtime, args] of Object.entries(RUNTIMES)) {
  const skip = skipOnWindows('localEngine') || skipWithout(runtime)
  void t.test(runtime, { skip }, async (t) => {
    project ??= installPackage()
    const history = createFolder(t)
    const start = (t: Test) => startServer(t, runtime, [...args, 'server.mjs', history])
    const server = await start(t)
    await checkUpgrades(t, server)
    await checkMessages(t, server)
    await checkBackpressure(t, server)
    await checkSqliteFaults(t, runtime, args)

    let position = ''
    await t.test('deduplicates a retried call', async (t) => {
      const client = await connect(t, server.url('/room'))
      t.strictSame(await client.nextJson(), { event: 'joined', recovered: false })
      for (const input of ['one', 'one', 'two']) client.send({ $call: 'say', input, ref: input })
      const messages: any[] = []
      while (messages.length < 5) messages.push(await client.nextJson())
      const replies = messages.filter((message) => '$reply' in message)
      const broadcasts = messages.filter(({ event }) => event === 'said')
      t.strictSame(broadcasts.map(({ text }) => text), ['one', 'two'])
      position = broadcasts[0].position
      const positions = replies.map(({ result }) => result)
      t.strictSame(positions, [position, position, broadcasts[1].position])
    })

    await t.test('closes clients with 1012 on a graceful shutdown', async (t) => {
      const client = await connect(t, server.url('/echo'))
      server.child.kill('SIGTERM')
      t.equal((await client.closed).code, 1012)
      t.strictSame(await server.exited, [0, null])
    })

    await t.test('replays missed messages from SQLite after a restart', async (t) => {
      const restarted = await start(t)
      const client = await connect(t, restarted.url(`/room?since=${position}`))
      t.strictSame(await client.nextJson(), { event: 'joined', recovered: true })
      t.equal((await client.nextJson<{ text: string }>()).text, 'two')
    })
  })
}

type Server = Awaited<ReturnType<typeof startServer>>

async function checkUpgrades (t: Test, server: Server): Promise<void> {
  await t.test('sends the whole response of a hook that rejects the upgrade', async (t) => {
    const { status, body } = await refused(server.url('/private'))
    t.strictSame({ status, body }, { status: 401, body: '{"message":"no token"}' })
  })

  await t.test('rejects a foreign origin', async (t) => {
    const { status } = await refused(server.url('/echo'), { origin: 'https://other.example' })
    t.equal(status, 403)
  })

  await t.test('answers a plain GET with 426', async (t) => {
    t.equal((await server.fetch('/echo')).status, 426)
  })

  await t.test("puts a hook's headers on the 101", async (t) => {
    const client = await connect(t, server.url('/private'), { headers: { authorization: 'ann' } })
    t.strictSame(client.response.headers['set-cookie'], ['seen=1'])
  })

  await t.test('runs a timer in the async context of its upgrade', async (t) => {
    const clients = await Promise.all(['ann', 'bob'].map((authorization) =>
      connect(t, server.url('/private'), { headers: { authorization } })))
    const greetings = await Promise.all(clients.map((client) => client.next()))
    t.strictSame(greetings, ['hello ann', 'hello bob'])
  })
}

async function checkMessages (t: Test, server: Server): Promise<void> {
  await t.test('echoes text and large binary messages', async (t) => {
    const client = await connect(t, server.url('/echo'))
    const bytes = randomBytes(MIB)
    t.equal(await client.ask('é😀'), 'é😀')
    t.ok(bytes.equals(await client.ask(bytes) as Buffer))
  })

  await t.test('closes with 1009 above maxMessageBytes', async (t) => {
    const client = await connect(t, server.url('/echo'))
    client.send(Buffer.alloc(MIB + 1))
    t.equal((await client.closed).code, 1009)
  })

  await t.test('compresses messages', async (t) => {
    const client = await connect(t, server.url('/compressed'))
    const text = 'compressible '.repeat(10_000)
    t.equal(await client.ask(text), text)
    t.ok(client.response.socket.bytesRead < text.length / 10)
  })

  await t.test('answers an invalid call with a 400 reply', async (t) => {
    const client = await connect(t, server.url('/room'))
    await client.next()
    const reply = await client.askJson({ $call: 'say', input: 'far too long', ref: 'a' })
    t.match(reply, { $reply: 'a', error: { statusCode: 400 } })
  })
}

async function checkBackpressure (t: Test, server: Server): Promise<void> {
  await t.test('stops reading the socket while a connection is paused', async (t) => {
    const client = await connect(t, server.url('/paused'))
    for (let i = 0; i < 64; i++) client.send(Buffer.alloc(MIB))
    // Each round trip gives the server another opportunity to read.
    let bytesRead = 0
    for (let i = 0; i < 200; i++) {
      bytesRead = await (await server.fetch('/bytes-read')).json() as number
    }
    t.ok(bytesRead < 4 * MIB, `the server has read ${bytesRead} bytes`)
    t.ok(client.socket.bufferedAmount > 0, 'the client is still waiting to send')
    await server.fetch('/resume', { method: 'POST' })
    await until(() => client.received.length === 64)
    t.equal(client.received.at(-1), '64')
  })

  await t.test('streams from a reused buffer without corruption', async (t) => {
    const client = await connect(t, server.url('/download'))
    t.equal((await client.closed).code, 1000)
    const intact = client.received.filter((block, number) =>
      Buffer.alloc(65_536, number).equals(block as Buffer))
    t.equal(intact.length, 256)
  })

  await t.test('closes a slow reader with 1013', async (t) => {
    const client = await connect(t, server.url('/flood'))
    client.socket.pause()
    t.equal(await (await server.fetch('/flood-close-code')).json(), 1013)
  })
}

async function checkSqliteFaults (t: Test, runtime: string, args: string[]): Promise<void> {
  async function runWithFault (t: Test, fault: string) {
    const { stdout } = await promisify(execFile)(
      locateRuntime(runtime),
      [...args, 'sqlite-faults.mjs', createFolder(t), fault],
      { ...processOptions(), timeout: 60_000 }
    )
    return JSON.parse(stdout) as { isStored: boolean, errors: string[], reopened: number }
  }

  for (const fault of ['overwritten', 'truncated', 'damaged in its schema']) {
    await t.test(`replaces a history file that is ${fault}`, async (t) => {
      const { isStored, errors } = await runWithFault(t, fault)
      t.equal(isStored, true)
      t.strictSame(errors.map((error) => error.includes('is corrupt and is replaced')), [true])
    })
  }

  await t.test('waits for a history file that is locked at startup', async (t) => {
    const { isStored, errors } = await runWithFault(t, 'locked')
    t.strictSame({ isStored, errors }, { isStored: true, errors: [] })
  })

  await t.test('keeps the history file open if a checkpoint fills the disk', async (t) => {
    t.strictSame(await runWithFault(t, 'full'), {
      isStored: true, errors: ['database or disk is full'], reopened: 0
    })
  })
}

/** Installs the packed package and the programs in a new folder, and returns its path. */
function installPackage (): string {
  const folder = mkdtempSync(join(tmpdir(), 'fastify-websock-runtimes-'))
  const [{ filename }] = JSON.parse(runNpm(
    join(import.meta.dirname, '../..'),
    'pack', '--json', '--ignore-scripts', '--pack-destination', folder
  ))
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  const peers = CAMPAIGN
    ? ['fastify@5', 'typebox@1']
    : ['fastify', 'typebox'].map((name) => `${name}@${lockedVersionOf(name)}`)
  runNpm(folder, 'install', '--no-audit', '--no-fund', `./${filename}`, ...peers)
  for (const name of ['server.mjs', 'sqlite-faults.mjs']) {
    copyFileSync(join(import.meta.dirname, name), join(folder, name))
  }
  return folder
}

function locateRuntime (runtime: string): string {
  const program = findProgram(runtime)
  if (program === undefined) throw new Error(`${runtime} is not on the PATH`)
  return program
}

function processOptions () {
  return {
    cwd: project,
    env: { PATH: process.env['PATH'], HOME: project, NO_COLOR: '1', DENO_NO_UPDATE_CHECK: '1' }
  }
}

async function startServer (t: Test, runtime: string, args: string[]) {
  const child = spawn(locateRuntime(runtime), args, {
    ...processOptions(),
    stdio: ['ignore', 'pipe', 'inherit']
  })
  killAtExit(child)
  t.teardown(() => child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  const [port] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    exited.then(([code]) => { throw new Error(`${runtime} exited with ${code}`) })
  ])
  return {
    child,
    exited,
    url: (path: string) => `ws://127.0.0.1:${port}${path}`,
    fetch: (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}${path}`, init)
  }
}
