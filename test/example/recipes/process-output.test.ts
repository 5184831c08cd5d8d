import type { ChildProcess } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Test } from 'tap'
import { refused, type Client } from '../../helpers/client.ts'
import { buildPluginApp } from '../../helpers/example/plugins.ts'
import { frame, handshake, wireUntilClose } from '../../helpers/raw.ts'
import { pass } from '../../helpers/shutdown.ts'
import { connectRawTo, testOnBothSockets as test, type Listen } from '../../helpers/sockets.ts'
import {
  connectAsAnn, FLOOD_BYTES, isAuthorized, untilStalled
} from '../../helpers/stalled-client.ts'
import { until } from '../../helpers/until.ts'

type Output = 'stdout' | 'stderr'

const ECHO = 'process.stdin.pipe(process.stdout)'
/** Prints its pid, and neither reads its input nor ends. */
const IDLE = 'console.log(String(process.pid)); setInterval(() => {}, 1000)'

/** Prints its pid, and floods the stream after its first input. */
const floodOf = (stream: Output): string => `console.log(String(process.pid))
  process.stdin.once('data', () => {
    process.${stream}.write(Buffer.alloc(${FLOOD_BYTES}))
    process.stdin.destroy()
  })`

/** Serves a script of Node. */
async function start (t: Test, listen: Listen, script: string, command = process.execPath) {
  const options = { isAuthorized, command, args: ['-e', script] }
  const { app, logs } = await buildPluginApp(t, 'recipes/process-output', { options })
  const server = await listen(app)
  return { ...server, logs, open: () => connectAsAnn(t, server.url('/ws/process')) }
}

/** For a script that prints its pid. */
async function startRunning (t: Test, listen: Listen, script: string) {
  const server = await start(t, listen, script)
  const client = await server.open()
  const pid = Number(String(await client.next()))
  return { ...server, client, pid, untilKilled: () => until(() => !isRunning(pid)) }
}

async function startWithStalledClient (t: Test, listen: Listen, stream: Output = 'stdout') {
  const children = watchChildren(t)
  const running = await startRunning(t, listen, floodOf(stream))
  running.client.socket.pause()
  running.client.send('go')
  const output = children.find(({ pid }) => pid === running.pid)![stream]!
  await untilStalled(running.app, () => output.readableLength > 0)
  return running
}

function isRunning (pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

/** Collects the processes that start from now on, and kills them after the test. */
function watchChildren (t: Test): ChildProcess[] {
  const children: ChildProcess[] = []
  const collect = (message: any): void => { children.push(message.process) }
  subscribe('child_process', collect)
  t.teardown(() => {
    unsubscribe('child_process', collect)
    for (const child of children) child.kill()
  })
  return children
}

const outputOf = ({ received }: Client): string => Buffer.concat(received as Buffer[]).toString()

test('rejects a stranger', async (t, listen) => {
  const { url } = await start(t, listen, ECHO)
  t.equal((await refused(url('/ws/process'))).status, 401)
})

test('writes early messages to the process in order', async (t, listen) => {
  const client = await (await start(t, listen, ECHO)).open()
  client.send('one ')
  client.send(Buffer.from('two'))
  await until(() => outputOf(client).length === 7)
  t.equal(outputOf(client), 'one two')
})

test('the process does not inherit the environment', async (t, listen) => {
  process.env['RECIPE_SECRET'] = 'secret'
  t.teardown(() => { delete process.env['RECIPE_SECRET'] })
  const client =
    await (await start(t, listen, 'console.log(typeof process.env.RECIPE_SECRET)')).open()
  t.strictSame(await client.closed, { code: 1000, reason: 'exit 0' })
  t.equal(outputOf(client), 'undefined\n')
})

test('a process that fails gives its output, and then 4000', async (t, listen) => {
  const client =
    await (await start(t, listen, 'console.error("failed"); process.exitCode = 3')).open()
  t.strictSame(await client.closed, { code: 4000, reason: 'exit 3' })
  t.equal(outputOf(client), 'failed\n')
})

test('a missing command gives 1011, and one log entry', async (t, listen) => {
  const { open, logs } = await start(t, listen, '', `${process.execPath}-missing`)
  t.equal((await (await open()).closed).code, 1011)
  t.strictSame(logs.map(({ err }) => err?.code), ['ENOENT'])
})

test('discards messages once the process has closed its input', async (t, listen) => {
  const { client, untilKilled, logs } =
    await startRunning(t, listen, `require('node:fs').closeSync(0); ${IDLE}`)
  client.send('one')
  client.send('two')
  client.close(1000)
  await untilKilled()
  t.strictSame(logs, [])
})

for (const stream of ['stdout', 'stderr'] as const) {
  test(`a client that stalls gets the whole ${stream}`, async (t, listen) => {
    const { client, logs } = await startWithStalledClient(t, listen, stream)
    client.socket.resume()
    t.equal((await client.closed).code, 1000)
    t.equal(Buffer.concat(client.received.slice(1) as Buffer[]).length, FLOOD_BYTES)
    t.strictSame(logs, [])
  })
}

test('a stalled client that drops kills the process', async (t, listen) => {
  const { client, untilKilled, logs } = await startWithStalledClient(t, listen)
  client.socket.terminate()
  await untilKilled()
  t.strictSame(logs, [])
})

test('a client that leaves kills a process that does not read its input', async (t, listen) => {
  const { client, untilKilled, logs } = await startRunning(t, listen, IDLE)
  client.send(Buffer.alloc(900_000))
  client.close(1000)
  await untilKilled()
  t.strictSame(logs, [])
})

test('a client that leaves immediately kills the process', async (t, listen) => {
  const children = watchChildren(t)
  const { open, logs } = await start(t, listen, IDLE)
  const client = await open()
  client.socket.terminate()
  await until(() => children.some(({ signalCode }) => signalCode === 'SIGKILL'))
  t.strictSame(logs, [])
})

test('closes the pipes that a child of the killed process keeps open', async (t, listen) => {
  const children = watchChildren(t)
  const { open, logs } = await start(t, listen, `require('node:child_process')
    .spawn(process.execPath, ['-e', ${JSON.stringify(IDLE)}], { stdio: 'inherit' })`)
  const client = await open()
  const grandchild = Number(String(await client.next()))
  t.teardown(() => process.kill(grandchild))
  const child = children.at(-1)!
  client.socket.terminate()
  await until(() => child.stdio.every((pipe) => pipe?.destroyed))
  t.equal(isRunning(grandchild), true)
  t.strictSame(logs, [])
})

test('app.close() kills the process of a stalled client after 1 s', async (t, listen, clock) => {
  const { app, client, untilKilled, logs } = await startWithStalledClient(t, listen)
  const closed = app.close()
  await pass(clock, 1100)
  await untilKilled()
  client.socket.resume()
  t.equal((await client.closed).code, 1012)
  await clock.runUntilSettled(closed)
  t.strictSame(logs, [])
})

test('kills a starting process if the server closes the connection', async (t, listen) => {
  const children = watchChildren(t)
  const { app } = await start(t, listen, IDLE)
  const upgrade = Buffer.from(handshake('/ws/process', { Cookie: 'user=ann' }))
  const client = await connectRawTo(t, app)
  client.write(Buffer.concat([upgrade, frame(1, 'invalid', { masked: false })]))
  t.strictSame(await wireUntilClose(client), ['close 1002'])
  await until(() => children.some(({ signalCode }) => signalCode === 'SIGKILL'))
})
