import { validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import { z } from 'zod'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { typed } from '../../src/index.ts'
import { connect, endAfter } from '../helpers/client.ts'
import { startServer, startWithCompilers } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const LOG_MESSAGE = 'the validator of a websocket schema threw'

/** Throws an error with the message's own text. */
const Throwing = z.object({ text: z.string() }).refine(({ text }) => {
  throw new Error(`broken by ${text}`)
})

const COMPILERS = { validator: validatorCompiler }

void t.test('logs why a schema with an async refinement rejects every message', async (t) => {
  const receive = z.object({ text: z.string().refine(async () => true) })
  const server = await startWithCompilers(t, COMPILERS, {
    schema: { websocket: { receive } },
    websocketHandler: { handleIn () {} }
  })
  t.equal((await endAfter(t, server.url('/'), { text: 'a' })).code, 1008)
  t.match(server.logs, [
    { level: 50, msg: LOG_MESSAGE, route: '/', schema: 'receive', err: { message: /promise/ } }
  ])
})

void t.test('logs each cause once, and only a few causes, but no ordinary mismatch', async (t) => {
  const server = await startWithCompilers(t, COMPILERS, {
    schema: { websocket: { receive: Throwing } },
    websocketHandler: { handleIn () {}, handleInvalid: (_problem, _state, ws) => ws.push('no') }
  })
  const client = await connect(t, server.url('/'))
  for (const text of [1, 'a', 'a', 'b']) await client.ask({ text })
  t.strictSame(server.logs.map(({ err }) => err?.message), ['broken by a', 'broken by b'])
  for (let n = 0; n < 30; n++) await client.ask({ text: String(n) })
  t.equal(server.logs.length, 10)
})

void t.test('logs an exception inside the `answer` schema', async (t) => {
  const server = await startWithCompilers(t, COMPILERS, {
    schema: { websocket: { receive: typed(), send: typed(), answer: Throwing } },
    websocketHandler: {
      init (_args, ws) { ws.run(() => ws.ask({}).catch(() => ws.send('no answer'))) },
      handleIn () {}
    }
  })
  const client = await connect(t, server.url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  t.equal(await client.askJson({ ref, text: 'a' }), 'no answer')
  t.match(server.logs, [{ msg: LOG_MESSAGE, schema: 'answer', err: { message: 'broken by a' } }])
})

void t.test('logs an exception inside the `send` schema of a route with a codec', async (t) => {
  const server = await startWithCompilers(t, COMPILERS, {
    websocketOptions: { codec: { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } },
    schema: { websocket: { send: Throwing } },
    websocketHandler: { init: (_args, ws) => ws.push({ text: 'a' }) }
  })
  const client = await connect(t, server.url('/'))
  t.equal((await client.closed).code, 1011)
  t.match(server.logs, [{ level: 50, err: { message: /broken by a/ } }])
})

void t.test('logs an exception inside the `info` schema', async (t) => {
  const network = new MemoryNetwork()
  const server = await startWithCompilers(t, COMPILERS, {
    schema: { websocket: { info: Throwing } },
    websocketHandler: {
      async init (_args, ws) {
        ws.subscribe('jobs')
        await ws.subscriptionReady('jobs')
        return ws.push('ready')
      },
      handleInfo () {}
    }
  }, { websock: { engine: network.createEngine() } })
  const worker = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  await (await connect(t, server.url('/'))).next()
  worker.app.websock.publish('jobs', { text: 'a' })
  await until(() => server.logs.length > 0)
  t.match(server.logs, [{ err: { message: /broken by a/ } }])
})
