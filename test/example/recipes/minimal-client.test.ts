import { spawn } from 'node:child_process'
import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { createProcedure, topic, typed } from '../../../src/index.ts'
import { findFreePort } from '../../helpers/brokers.ts'
import { findCodeBlock } from '../../helpers/manual/pages.ts'
import { watchOutput } from '../../helpers/output.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { startRoute, startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const PROGRAM = findCodeBlock('example/recipes/minimal-client.md', 'unanswered')
const EMPTY = Object.assign(new Error('empty'), { statusCode: 422, code: 'EMPTY' })

const lobby = topic('lobby', { keep: { messages: 100, ms: 60_000 } })

/** Starts a room with message history. */
async function startRoom (t: Test) {
  const handled: string[] = []
  const procedure = createProcedure()
  const procedures = {
    watch: procedure.join({
      input: typed(),
      message: typed(),
      async handler (_input, call) {
        await call.follow(lobby)
      }
    }),
    say: procedure.mutation({
      input: typed<{ text: string }>(),
      async handler ({ text }, { append, ref }) {
        if (text === '') throw EMPTY
        await append(lobby, { nick: 'lamp', text }, { id: ref })
        handled.push(text)
      }
    })
  }
  const server = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  })
  return { ...server, handled }
}

/** Runs the recipe. Each attempt takes the next of `ports`, and its timers wait for the test. */
function runClient (t: Test, ports: number[]) {
  const sockets: WebSocket[] = []
  const printed: string[] = []
  const timers: Array<() => void> = []
  class LocalSocket extends WebSocket {
    constructor () {
      super(`ws://127.0.0.1:${ports[sockets.length] ?? ports.at(-1)}/`)
      // Unlike the standard class, that of `ws` throws an error that has no listener.
      this.on('error', () => {})
      sockets.push(this)
      t.teardown(() => this.terminate())
    }
  }
  const say = runInNewContext(`${PROGRAM}say`, {
    WebSocket: LocalSocket,
    crypto,
    console: { log: (line: string) => printed.push(line) },
    setTimeout: (task: () => void) => timers.push(task)
  }) as (text: string) => void

  async function fireTimersAfterClose (): Promise<void> {
    await until(() => sockets.at(-1)!.readyState === WebSocket.CLOSED)
    for (const task of timers.splice(0)) task()
  }
  return { sockets, printed, say, fireTimersAfterClose }
}

void t.test('loses and repeats nothing across a disconnect', async (t) => {
  const { app, port, handled } = await startRoom(t)
  const proxy = await startProxy(t, port)
  const { say, printed, fireTimersAfterClose } = runClient(t, [proxy.port])
  await until(() => printed.includes('joined'), 'not joined')
  say('one')
  await until(() => printed.includes('lamp: one'), 'no echo')
  proxy.isMute = true
  say('two')
  await until(() => handled.includes('two'), 'not handled')
  proxy.isMute = false
  proxy.disconnect()
  await app.websock.broadcast(lobby, { nick: 'ann', text: 'three' })
  say('four')
  proxy.reconnect()
  await fireTimersAfterClose()
  await until(() => printed.includes('lamp: four'), 'not resent')
  t.strictSame(handled, ['one', 'two', 'two', 'four'], 'the unanswered request was resent')
  t.strictSame(printed, ['joined', 'lamp: one', 'resumed', 'lamp: two', 'ann: three', 'lamp: four'])
})

void t.test('reports an error reply', async (t) => {
  const { say, printed } = runClient(t, [(await startRoom(t)).port])
  await until(() => printed.includes('joined'), 'not joined')
  say('')
  await until(() => printed.length === 2, 'no reply')
  t.strictSame(printed, ['joined', 'failed: EMPTY'])
})

void t.test('reconnects once after each refused attempt', async (t) => {
  const deadPort = await findFreePort()
  const ports = [deadPort, deadPort, (await startRoom(t)).port]
  const { sockets, printed, say, fireTimersAfterClose } = runClient(t, ports)
  say('hello')
  for (const attempts of [2, 3]) {
    await fireTimersAfterClose()
    t.equal(sockets.length, attempts)
  }
  await until(() => printed.length === 2, 'no echo')
  t.strictSame(printed, ['joined', 'lamp: hello'])
})

void t.test("reconnects after a refused attempt with Node's own WebSocket", async (t) => {
  const urls = [`ws://127.0.0.1:${await findFreePort()}/`, (await startRoom(t)).url('/')]
  const setUp = `
    const urls = ${JSON.stringify(urls)}
    class WebSocket extends globalThis.WebSocket {
      constructor () { super(urls.shift()) }
    }
    Math.random = () => 0
  `
  const args = ['--input-type=module', '--eval', setUp + PROGRAM]
  const client = spawn(process.execPath, args, { env: {}, stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => client.kill('SIGKILL'))
  t.equal(await watchOutput(client.stdout)('joined'), 'joined')
})

for (const code of [1000, 1008, 4000]) {
  void t.test(`does not reconnect after the close code ${code}`, async (t) => {
    const { port } = await startRoute(t, { init: (_args, ws) => ws.stop('normal', code) })
    const { sockets, fireTimersAfterClose } = runClient(t, [port])
    await fireTimersAfterClose()
    t.equal(sockets.length, 1)
  })
}
