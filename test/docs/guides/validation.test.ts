import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { transformSync } from 'esbuild'
import * as zodProvider from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { connect as connectClient, createApi } from '../../../src/client/index.ts'
import { connect, refused } from '../../helpers/client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { outcomeOf, serve } from '../../helpers/procedures/libraries.ts'
import { brief, procedure, start } from '../../helpers/procedures/server.ts'
import { addUntyped, startServer, startUntyped } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const echo = (input: unknown): unknown => input

void t.test('TypeBox changes no input, and checks no constraint of an output', async (t) => {
  const fields = { n: Type.Number(), role: Type.Optional(Type.String({ default: 'user' })) }
  const strict = Type.Object(fields, { additionalProperties: false })
  const { api } = await serve(t, 'typebox', {
    open: procedure.query({ input: Type.Object(fields), handler: echo }),
    strict: procedure.query({ input: strict, handler: echo }),
    long: procedure.query({ output: Type.String({ maxLength: 1 }), handler: () => 'long' })
  })
  t.strictSame(await api.open({ n: 1, isAdmin: true }), { n: 1, isAdmin: true })
  t.equal((await outcomeOf(api.open({ n: '1' }))).statusCode, 400)
  t.equal((await outcomeOf(api.strict({ n: 1, isAdmin: true }))).statusCode, 400)
  t.equal(await api.long(), 'long')
})

void t.test('zod changes an input, and checks the constraints of what is sent', async (t) => {
  const Short = z.string().max(1)
  const input = z.object({ n: z.coerce.number(), role: z.string().default('user') })
  const { peer } = await start(t, {
    echo: procedure.query({ input, handler: echo }),
    long: procedure.query({ output: Short, handler: () => 'long' })
  }, {
    zod: true,
    schemas: { receive: z.object({}), send: Short },
    handler: { handleIn: (_message, _state, ws) => ws.push('long') }
  })
  t.strictSame((await peer.ask('echo', { n: '1', isAdmin: true })).result, { n: 1, role: 'user' })
  t.equal(brief(await peer.ask('long')), 'long 500')
  peer.send({})
  t.equal((await peer.client.closed).code, 1011)
})

void t.test('a call that is cancelled in the queue is validated, and never handled', async (t) => {
  const steps: string[] = []
  const released = gate()
  const { peer } = await start(t, {
    block: procedure.mutation({ handler: () => released.opened }),
    find: procedure.use(() => { steps.push('middleware') }).query({
      input: z.string().refine(async () => steps.push('refinement')),
      handler: () => steps.push('handler')
    })
  }, { zod: true })
  peer.call('block', 1)
  peer.call('find', 2, 'ann')
  peer.leave(2)
  // The pong shows that the server has read the frames before the ping.
  await new Promise((resolve) => peer.client.socket.once('pong', resolve).ping())
  released.open()
  t.strictSame((await peer.rest()).sort(), ['1 ok', '2 499'])
  t.strictSame(steps, ['refinement'])
})

/** Sends each text to a route with this `receive` schema. Returns what its handler has got. */
async function receiveAll (t: Test, receive: object, texts: string[]): Promise<unknown[]> {
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive } },
    websocketHandler: {
      handleIn: (message, _state, ws) => ws.push(JSON.stringify(message)),
      handleInvalid: (_problem, _state, ws) => ws.push('invalid')
    }
  })
  const client = await connect(t, url('/'))
  const received: unknown[] = []
  for (const text of texts) received.push(await client.ask(text))
  return received
}

void t.test('an integer above 2^53 is rounded, unless its schema has a maximum', async (t) => {
  const id = '1234567890123456789'
  t.strictSame(await receiveAll(t, Type.Integer(), [id]), ['1234567890123456800'])
  const Count = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
  t.strictSame(
    await receiveAll(t, Count, [id, '9007199254740993', '9007199254740991']),
    ['invalid', 'invalid', '9007199254740991']
  )
})

void t.test('a record checks a key with a line break', async (t) => {
  const texts = ['{"milk\\n":"many"}', '{"milk":1}']
  const checked = ['invalid', '{"milk":1}']
  t.strictSame(await receiveAll(t, Type.Record(Type.String(), Type.Integer()), texts), checked)
})

void t.test('`send` converts null, unless the field is nullable', async (t) => {
  const send = Type.Partial(Type.Object({
    celsius: Type.Number(),
    note: Type.String(),
    isOpen: Type.Boolean(),
    nullable: Type.Union([Type.Number(), Type.Null()])
  }))
  const row = { celsius: null, note: null, isOpen: null, nullable: null }
  const { url } = await startUntyped(t, {
    schema: { websocket: { send } }, websocketHandler: { init: (_args, ws) => ws.push(row) }
  })
  t.strictSame(
    await (await connect(t, url('/'))).nextJson(),
    { celsius: 0, note: '', isOpen: false, nullable: null }
  )
})

void t.test("a route's TypeBoxValidatorCompiler refines, and fills in no defaults", async (t) => {
  const TextFile = Type.Refine(Type.String(), (name) => name.endsWith('.txt'))
  const querystring = Type.Object({ last: Type.Optional(Type.Integer({ default: 10 })) })
  const { url, logs } = await startUntyped(t, {
    validatorCompiler: TypeBoxValidatorCompiler,
    schema: { querystring, websocket: { receive: TextFile } },
    websocketHandler: {
      init: ({ query }: any, ws: any) => ws.push(JSON.stringify(query)),
      handleIn () {}
    }
  } as never)
  const client = await connect(t, url('/'))
  t.equal(await client.next(), '{}')
  client.send('"a.key"')
  t.equal((await client.closed).code, 1008)
  t.strictSame(logs, [])
})

void t.test('with TypeBoxValidatorCompiler, a query default needs an optional field', async (t) => {
  const everyMs = Type.Integer({ default: 1000 })
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(TypeBoxValidatorCompiler)
    app.get('/required', {
      schema: { querystring: Type.Object({ everyMs }) },
      websocketHandler: { init () {} }
    })
    app.get('/optional', {
      schema: { querystring: Type.Object({ everyMs: Type.Optional(everyMs) }) },
      websocketHandler: { init: ({ query }, ws) => ws.push(JSON.stringify(query.everyMs ?? 1000)) }
    })
  })
  t.equal((await refused(url('/required'))).status, 400)
  t.equal(await (await connect(t, url('/optional'))).nextJson(), 1000)
  t.equal(await (await connect(t, url('/optional?everyMs=500'))).nextJson(), 500)
})

void t.test('a `z.date()` arrives as a string from `send`, but not from a procedure', async (t) => {
  const at = new Date(0)
  const Time = z.object({ event: z.literal('time'), at: z.date() })
  const time = procedure.query({ output: Time, handler: () => ({ event: 'time' as const, at }) })
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(zodProvider.validatorCompiler)
    app.setSerializerCompiler(zodProvider.serializerCompiler)
    addUntyped(app, {
      '/': {
        schema: { websocket: { send: Time } },
        websocketHandler: {
          init: (_args, ws) => ws.push({ event: 'time', at }),
          procedures: { time }
        }
      }
    })
  })
  const client = connectClient(url('/'), { WebSocket })
  t.teardown(() => client.close())
  const received: unknown[] = []
  client.on('time', (message) => { received.push(message) })
  const api: any = createApi(client)
  t.strictSame(await api.time(), { event: 'time', at })
  t.strictSame(received, [{ event: 'time', at: at.toISOString() }])
})

void t.test('`addSchema` loses the refinements of a schema', async (t) => {
  const { app } = await startServer(t, (app) => {
    app.addSchema(Type.Refine(Type.String({ $id: 'TextFile' }), () => false))
  })
  t.notOk('~refine' in (app.getSchema('TextFile') as object))
})

void t.test('the route in plain JSON Schema validates and strips', async (t) => {
  const [, section = ''] = readPage('docs/guides/validation.md').split('## Plain JSON Schema')
  const [, block = ''] = /```ts app\n([^]*?)```/.exec(section) ?? []
  // eslint-disable-next-line no-new-func -- the code is that of the guide
  const declareRoute = new Function('app', transformSync(block, { loader: 'ts' }).code)
  const { url } = await startServer(t, (app) => declareRoute(app))
  const client = await connect(t, url('/notes'))
  t.strictSame(await client.askJson({ text: 'Hello', isAdmin: true }), { text: 'Hello' })
  client.send({ text: 1 })
  t.equal((await client.closed).code, 1008)
})

void t.test('`handleInvalid` gets one error, even with `allErrors`', async (t) => {
  const receive = Type.Object({ nick: Type.String(), age: Type.Integer() })
  const { url } = await startUntyped(t, {
    schema: { websocket: { receive } },
    websocketHandler: {
      handleIn () {},
      handleInvalid: ({ error }, _state, ws) => ws.push(error.message)
    }
  }, { fastify: { ajv: { customOptions: { allErrors: true } } } })
  const client = await connect(t, url('/'))
  const message = String(await client.ask({ nick: 1, age: 'old' }))
  t.strictSame(message.match(/nick|age(?= must)/g), ['nick'])
})

void t.test('the plugin wraps the refinement of a zod schema in place', async (t) => {
  const receive = z.string().refine((text) => text !== '')
  const readCallback = (): unknown => (receive.def.checks?.[0]?._zod.def as any).fn
  const declared = readCallback()
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(zodProvider.validatorCompiler)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive } },
        websocketHandler: { handleIn: (text, _state, ws) => ws.push(text) }
      }
    })
  })
  t.equal(await (await connect(t, url('/'))).ask('"a"'), 'a')
  t.not(readCallback(), declared)
  t.strictSame(['a', ''].map((text) => receive.safeParse(text).success), [true, false])
})
