import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { createProcedure, topic, typed } from '../../src/index.ts'
import { connect } from '../../src/testing/index.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startServer } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'
import { until } from '../helpers/until.ts'
import { readPage } from './pages.ts'

const PAGE = readPage('docs/reference/wire-protocol.md')
const RECIPE = readPage('example/recipes/minimal-client.md')

const EMPTY = Object.assign(new Error('empty'), { statusCode: 422, code: 'EMPTY' })

const lobby = topic('lobby', { keep: { messages: 100, ms: 60_000 } })

/** Runs the minimal client through a proxy, against a room with message history. */
async function startClient (t: Test) {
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
  const { app, port } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { procedures } })
  })
  const proxy = await startProxy(t, port)
  const printed: string[] = []
  let isOver = false
  t.teardown(() => { isOver = true })
  class ProxiedSocket extends WebSocket {
    constructor () {
      super(`ws://127.0.0.1:${proxy.port}/`)
      this.on('error', () => {})
      t.teardown(() => this.terminate())
    }
  }
  const [, program = ''] = /```js\n([^]*?)```/.exec(RECIPE) ?? []
  const say = runInNewContext(`${program}say`, {
    WebSocket: ProxiedSocket,
    crypto,
    console: { log: (line: string) => printed.push(line) },
    setTimeout: (reconnect: () => void) => setTimeout(() => isOver || reconnect(), 1)
  }) as (text: string) => void
  await until(() => printed.includes('joined'), 'not joined')
  return { app, proxy, say, printed, handled }
}

void t.test('the minimal client loses and repeats nothing across a disconnect', async (t) => {
  const { app, proxy, say, printed, handled } = await startClient(t)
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
  await until(() => printed.includes('lamp: four'), 'not resent')
  t.strictSame(handled, ['one', 'two', 'two', 'four'], 'the unanswered request was resent')
  t.strictSame(printed, ['joined', 'lamp: one', 'resumed', 'lamp: two', 'ann: three', 'lamp: four'])
})

void t.test('the minimal client reports an error reply', async (t) => {
  const { say, printed } = await startClient(t)
  say('')
  await until(() => printed.length === 2, 'no reply')
  t.strictSame(printed, ['joined', 'failed: EMPTY'])
})

void t.test("the server sends the replies of the page's exchange with `replies`", async (t) => {
  const { app } = await startServer(t, (app) => app.get('/', storeRoute))
  const client = await connect(app, '/', { codec: 'raw', timeoutMs: 20_000 })
  const [, exchange = ''] = /^## Routes with[^]*?```text\n([^]*?)```/m.exec(PAGE) ?? []
  const lines = exchange.trim().split('\n')
  t.equal(lines.length, 4)
  for (const line of lines) {
    if (line.startsWith('→')) client.sendRaw(line.slice(2))
    else t.equal(await client.next(), line.slice(2))
  }
})
