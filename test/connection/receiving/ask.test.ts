import { Type } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import {
  typed, type BinaryCodec, type MixedCodec, type TextCodec, type WebsocketContext,
  type WebsocketOptions
} from '../../../src/index.ts'
import { connect, connectAndSend, type Client } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startServer, startUntyped, type Teardown, type TestServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const Do = Type.Object({ event: Type.Literal('do'), what: Type.String() })
const Answer = Type.Object({ allow: Type.Boolean() })
const schema = {
  websocket: {
    receive: Type.Union([Do, Type.Object({ event: Type.Literal('cancel') })]),
    send: Type.Union([
      Type.Object({ event: Type.Literal('confirm'), text: Type.String() }),
      Type.Object({ event: Type.Literal('done'), what: Type.String() })
    ]),
    answer: Answer
  }
}

interface Asked { event: string, text: string, what: string, ref: string }
const next = (client: Client): Promise<Asked> => client.nextJson<Asked>()

/** Starts a server whose `do` callback calls `ws.ask`. `what` selects how it uses the promise. */
async function start (
  t: Teardown, options: WebsocketOptions = {}, timeoutMs = 20_000
): Promise<{ server: TestServer, calls: string[] }> {
  const calls: string[] = []
  const server = await startServer(t, (app) => app.get('/', {
    schema,
    websocketOptions: options,
    websocketHandler: {
      guard: ({ event }) => { calls.push(`guard ${event}`) },
      on: {
        event: {
          do: async ({ what }, _state, ws) => {
            calls.push(what)
            if (what === 'plain') return ws.push({ event: 'done', what })
            const asked = ws.ask({ event: 'confirm', text: what }, { timeoutMs })
            if (what === 'ignored') return
            if (what === 'caught') {
              const problem = await asked.then(String, (error: Error) => error.message)
              return ws.push({ event: 'done', what: problem })
            }
            const { allow } = await asked
            return ws.push({ event: 'done', what: `${what} ${allow}` })
          },
          cancel: () => { calls.push('cancel') }
        }
      },
      handleInvalid: () => { calls.push('invalid') },
      terminate: ({ type }) => { calls.push(type) }
    }
  }))
  return { server, calls }
}

void t.test('ws.ask resolves with the response, which bypasses the mailbox', async (t) => {
  const { server, calls } = await start(t)
  const client = await connectAndSend(t, server.url('/'), { event: 'do', what: 'delete' })
  client.send({ event: 'do', what: 'plain' })
  const { event, text, ref } = await next(client)
  t.match({ event, text, ref }, { event: 'confirm', text: 'delete', ref: /^[1-9]\d{14}$/ })
  client.send({ allow: true, ref })
  t.strictSame(await next(client), { event: 'done', what: 'delete true' })
  t.strictSame(await next(client), { event: 'done', what: 'plain' }, 'other messages wait')
  client.send({ allow: false, ref })
  client.send({ event: 'cancel', ref: '123456789012345', at: { ref } })
  await until(() => calls.includes('cancel'))
  t.strictSame(calls, ['guard do', 'delete', 'guard do', 'plain', 'guard cancel', 'cancel'])
  t.equal(server.app.websock.stats().routes['/']?.messagesReceived, 5)
})

void t.test('ws.ask rejects after its timeout, and a late response is dropped', async (t) => {
  const { server, calls } = await start(t, {}, 30)
  const client = await connectAndSend(t, server.url('/'), { event: 'do', what: 'caught' })
  const { ref } = await next(client)
  t.match(await next(client), { what: 'The client did not answer: 30 ms have passed' })
  client.send({ allow: true, ref })
  client.send({ event: 'do', what: 'ignored' })
  await next(client)
  client.send({ event: 'do', what: 'uncaught' })
  await next(client)
  t.equal((await client.closed).code, 1011)
  t.notOk(calls.includes('invalid'))
  t.match(server.logs, [{ callback: 'handleIn', err: { code: 'FST_WEBSOCK_NO_ANSWER' } }])
})

void t.test('responses are validated by the `answer` schema, or by `receive`', async (t) => {
  const ref = Type.String()
  const allow = Type.Boolean()
  const strict = { additionalProperties: false }
  const Reply = Type.Object({ event: Type.Literal('reply'), allow, ref })
  const rows: ReadonlyArray<[websocket: object, answer: object, result: object | RegExp]> = [
    [{ answer: Answer }, { allow: true }, { allow: true }],
    [{ answer: Answer }, { allow: 'yes' }, /one that does not match: message\/allow.*boolean/],
    [{ answer: Type.Object({ allow }, strict) }, { allow: true }, { allow: true }],
    [{ answer: Type.Object({ allow }, strict) }, { allow: 'yes' }, /allow must be boolean/],
    [{ answer: Type.Object({ allow, ref }) }, { allow: true }, { allow: true }],
    [{ answer: Type.Object({ allow, ref }) }, { allow: 'yes' }, /allow must be boolean/],
    [{ receive: Type.Union([Do, Reply]) }, { event: 'reply', allow: true }, { allow: true }],
    [{ receive: Type.Union([Do, Reply]) }, { event: 'other' }, /must be one of do, reply/],
    [{}, { any: 1 }, { any: 1 }]
  ]
  const results: unknown[] = []
  const server = await startServer(t, (app) => {
    for (const [i, [websocket]] of rows.entries()) {
      app.get(`/${i}`, {
        schema: { websocket: { send: typed<object>(), ...websocket } },
        websocketHandler: {
          init: async (_args, ws) => {
            results[i] = await ws.ask({ event: 'confirm' }).catch((error: Error) => error.message)
          },
          handleIn: () => {}
        }
      })
    }
  })
  for (const [i, [, answer, result]] of rows.entries()) {
    const client = await connect(t, server.url(`/${i}`))
    client.send({ ...answer, ref: (await next(client)).ref })
    await until(() => results[i] !== undefined)
    t.match(results[i], result, `row ${i}`)
    t.equal(client.socket.readyState, 1, 'the connection stays open')
  }
})

void t.test('a disconnect rejects pending requests without a log entry', async (t) => {
  const { server, calls } = await start(t)
  const client = await connectAndSend(t, server.url('/'), { event: 'do', what: 'delete' })
  await next(client)
  client.send({ event: 'do', what: 'save' })
  client.send({ event: 'cancel' })
  client.close()
  await until(() => calls.includes('remote'))
  const callbacks = calls.filter((call) => !call.startsWith('guard'))
  t.strictSame(callbacks, ['delete', 'save', 'cancel', 'remote'])
  t.strictSame(server.logs, [])
})

test('app.close() waits one second for responses, including for ref.ask', async (t, clock) => {
  const { server, calls } = await start(t)
  server.app.log.level = 'silent'
  const [silent, slow] = [await connect(t, server.url('/')), await connect(t, server.url('/'))]
  silent.send({ event: 'do', what: 'delete' })
  await next(silent)
  const [{ ref: other } = { ref: undefined }] =
    [...server.app.websock.connections].filter(({ id }) => id.endsWith('2'))
  const asked = other?.ask({ event: 'confirm', text: 'REST' })
  const { ref } = await next(slow)
  const startedAt = performance.now()
  const closed = server.app.close()
  await clock.advance(20)
  slow.send({ allow: true, ref })
  t.strictSame(await asked, { allow: true })
  await clock.runUntilSettled(closed)
  await closed
  t.ok(performance.now() - startedAt > 900, 'it waits for the silent client')
  t.equal(calls.at(-1), 'shutdown')
  t.strictSame(server.logs, [])
})

test('the timeout error says when a full mailbox blocked the response', async (t, clock) => {
  const { server } = await start(t, { maxMailboxLength: 2 }, 100)
  const client = await connectAndSend(t, server.url('/'), { event: 'do', what: 'caught' })
  const { ref } = await next(client)
  for (let i = 0; i < 4; i++) client.send({ event: 'do', what: 'plain' })
  await clock.advance(20)
  client.send({ allow: true, ref })
  await clock.advance(80)
  t.match(await next(client), { what: /100 ms have passed.*mailbox is full.*ws\.run/ })
})

type Ws = WebsocketContext<unknown, object, unknown>

/** Runs `task` on a new connection. `outcome` resolves with its result or its error message. */
async function runTask (
  t: Teardown, task: (ws: Ws) => Promise<unknown>, options: WebsocketOptions = {}
): Promise<{ client: Client, outcome: Promise<unknown> }> {
  let settle: (outcome: unknown) => void = () => {}
  const outcome = new Promise((resolve) => { settle = resolve })
  const server = await startUntyped(t, {
    schema,
    websocketOptions: options,
    websocketHandler: {
      init (_args, ws: Ws) {
        ws.run(() => task(ws).then(settle, (error: Error) => settle(error.message)))
      },
      handleIn () {}
    }
  })
  return { client: await connect(t, server.url('/')), outcome }
}

const REQUEST = { event: 'confirm', text: 'delete?' }

void t.test('rejects a request when maxTasks requests are pending', async (t) => {
  const { outcome } = await runTask(t, (ws) =>
    Promise.all([ws.ask(REQUEST), ws.ask(REQUEST), ws.ask(REQUEST)]), { maxTasks: 2 })
  t.match(await outcome, /at most 2 questions/)
})

void t.test('rejects a pending request when its signal aborts', async (t) => {
  const controller = new AbortController()
  const { client, outcome } = await runTask(t, (ws) => ws.ask(REQUEST, controller))
  await next(client)
  controller.abort(new Error('enough'))
  t.equal(await outcome, 'enough')
})

const INVALID_CALLS: ReadonlyArray<[name: string, call: (ws: Ws) => unknown, error: RegExp]> = [
  ['an aborted signal', (ws) => ws.ask(REQUEST, { signal: AbortSignal.abort() }), /aborted/],
  ['a negative timeout', (ws) => ws.ask(REQUEST, { timeoutMs: -1 }), /`timeoutMs` of ask must be/],
  ['an unknown option', (ws) => ws.ask(REQUEST, { timeout: 1 } as never), /option `timeout`/],
  ['a string as the message', (ws) => ws.ask('text' as never), /a question is an object/]
]

for (const [name, call, error] of INVALID_CALLS) {
  void t.test(`rejects a request with ${name}`, async (t) => {
    const { outcome } = await runTask(t, async (ws) => await call(ws))
    t.match(await outcome, error)
  })
}

test('the idle timeout does not run while a request is pending', async (t, clock) => {
  const { client, outcome } = await runTask(t, (ws) => ws.ask(REQUEST), { idleTimeoutMs: 50 })
  const { ref } = await next(client)
  // Longer than the idle timeout.
  await clock.advance(150)
  client.send({ allow: true, ref })
  t.strictSame(await outcome, { allow: true })
})

void t.test('a request from terminate is rejected without a log entry', async (t) => {
  const server = await startUntyped(t, {
    schema,
    websocketHandler: { handleIn () {}, terminate: (_reason, _state, ws) => ws.ask(REQUEST) }
  })
  const client = await connect(t, server.url('/'))
  await server.app.close()
  t.strictSame(client.received, [])
  t.strictSame(server.logs, [])
})

void t.test('a custom protocol can place the correlation id, with any codec', async (t) => {
  type Frame = unknown[]
  const binary: BinaryCodec =
    { opcode: 'binary', encode: (message) => encode(message), decode: (data) => decode(data) }
  const hex: TextCodec = {
    opcode: 'text',
    encode: (message) => Buffer.from(JSON.stringify(message)).toString('hex'),
    decode: (text) => JSON.parse(Buffer.from(text, 'hex').toString()) as unknown
  }
  const json = { encode: JSON.stringify, decode: (data: string) => JSON.parse(data) as unknown }
  const handled: Frame[] = []
  // Requests are text, and responses are binary.
  const mixed: MixedCodec = {
    encode: JSON.stringify,
    decode: (data) => typeof data === 'string' ? JSON.parse(data) : decode(data)
  }
  const rows = Object.entries({ json, binary, hex, mixed })
  const server = await startServer(t, (app) => {
    for (const [name, codec] of rows) {
      app.get(`/${name}`, {
        schema: { websocket: { receive: typed<Frame>(), send: typed<Frame>() } },
        websocketOptions: codec === json ? {} : { codec: codec as MixedCodec },
        websocketHandler: {
          handleIn: async (message, _state, ws) => {
            handled.push(message)
            const [, , sum] = await ws.ask<Frame>((ref) => [68, Number(ref), 1, 2])
            const [, , , product] = await ws.ask<Frame>((ref) => [2, ref, 'multiply'])
            return ws.push([[50, message[1], sum, product]])
          }
        }
      })
    }
  })
  for (const [name, codec] of rows) {
    const client = await connect(t, server.url(`/${name}`))
    const read = async (): Promise<Frame> => codec.decode(await client.next() as never) as Frame
    const write = (message: Frame): void => {
      client.send(codec === mixed ? encode(message) : codec.encode(message))
    }
    write([48, 7])
    const [type, id] = await read()
    t.match([type, id], [68, Number], name)
    write([70, id, 3])
    const [, ref] = await read()
    write([8, 68, ref, 6])
    t.strictSame(await read(), [50, 7, 3, 6], name)
  }
  t.strictSame(handled, rows.map(() => [48, 7]))
})

void t.test('text frames are decoded only once after ws.ask has been used', async (t) => {
  let decoded = 0
  const decode = (text: string): unknown => { decoded++; return JSON.parse(text) }
  const codec: TextCodec = { opcode: 'text', encode: JSON.stringify, decode }
  const server = await startServer(t, (app) => app.get('/', {
    schema: { websocket: { receive: typed<number>(), send: typed<object>() } },
    websocketOptions: { codec },
    websocketHandler: {
      handleIn: async (message, _state, ws) => {
        if (message === 1) await ws.ask({})
        else ws.send({ decoded })
      }
    }
  }))
  const client = await connectAndSend(t, server.url('/'), '1')
  client.send({ ref: (await next(client)).ref })
  client.send('2')
  t.strictSame(await next(client), { decoded: 3 })
})
