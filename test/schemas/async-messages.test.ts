import { Type, TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { type } from 'arktype'
import { serializerCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { createProcedure, typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { COMPILERS, outcomeOf, serve, type Compiler } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import {
  addUntyped, startServer, startWithCompilers, type Teardown, type TestServer
} from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

// tap fails a file that leaves a rejection unhandled, so every test here checks that too.

const reject = (): Promise<never> => Promise.reject(new Error('no database'))
const Rejecting = z.object({ name: z.string().refine(reject) })
const RejectingName = z.string().refine(reject)

const ASYNC_ZOD: Record<string, object> = {
  'an async refine': z.object({ name: z.string().refine(async () => await reject()) }),
  'a refine that returns a promise': Rejecting,
  'two refinements': z.object({ name: z.string().refine(reject).refine(reject) }),
  'a superRefine': z.object({ name: z.string() }).superRefine(async () => { await reject() }),
  'a transform': z.object({ name: z.string().transform(reject) }),
  'a transform of zod/mini': mini.object({ name: mini.transform(async () => await reject()) }),
  'a getter': z.object({ get name () { return RejectingName } }),
  'a pipe': z.object({ name: z.preprocess(reject, z.string()).refine(() => true) }),
  'a codec': z.object({
    name: z.codec(z.string(), z.string(), { decode: reject, encode: String }).refine(() => true)
  }),
  'a union': z.object({ name: z.union([z.string().refine(reject), z.string()]) }),
  'z.custom inside z.lazy': z.object({ name: z.lazy(() => z.custom(reject)) }),
  'a string format': z.object({ name: z.stringFormat('free', reject) }),
  'a getter that creates it': z.object({ get name () { return z.string().refine(reject) } }),
  'a refine inside z.lazy': z.object({ name: z.lazy(() => z.string().refine(reject)) })
}

const ANSWERING = {
  handleIn: (_message: unknown, _state: unknown, ws: any) => ws.push('accepted'),
  handleInvalid: (_problem: unknown, _state: unknown, ws: any) => ws.push('rejected')
}

const ZOD = { validator: COMPILERS.zod, serializer: serializerCompiler }

function startReceiving (t: Teardown, compiler: Compiler, receive: object): Promise<TestServer> {
  const route = { schema: { websocket: { receive } }, websocketHandler: ANSWERING }
  return startWithCompilers(t, { ...ZOD, validator: compiler }, route)
}

/** The schemas that the log calls async, once a rejection has had the time to be reported. */
async function findAsync ({ logs }: TestServer): Promise<unknown[]> {
  await turns()
  return logs.filter(({ err }) => err?.code === 'FST_WEBSOCK_ASYNC').map(({ schema }) => schema)
}

for (const [name, receive] of Object.entries(ASYNC_ZOD)) {
  void t.test(`${name} rejects the message, and is logged once`, async (t) => {
    const server = await startReceiving(t, COMPILERS.zod, receive)
    const client = await connect(t, server.url('/'))
    t.equal(await client.ask({ name: 'ann' }), 'rejected')
    t.equal(await client.ask({ name: 'bob' }), 'rejected')
    t.strictSame(await findAsync(server), ['receive'])
  })
}

void t.test('an async valibot schema fails the startup', async (t) => {
  const receive = v.objectAsync({ name: v.pipeAsync(v.string(), v.checkAsync(reject)) })
  await t.rejects(startReceiving(t, COMPILERS.valibot, receive), {
    code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /it is async/
  })
})

void t.test('an async `answer` rejects the answer', async (t) => {
  const server = await startWithCompilers(t, ZOD, {
    schema: { websocket: { receive: typed(), send: typed(), answer: Rejecting } },
    websocketHandler: {
      init (_args, ws) { ws.run(() => ws.ask({}).catch(() => ws.send('no answer'))) },
      handleIn () {}
    }
  })
  const client = await connect(t, server.url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  t.equal(await client.askJson({ ref, name: 'ann' }), 'no answer')
  t.strictSame(await findAsync(server), ['answer'])
})

const ASYNC_SENDS = {
  refinement: Rejecting,
  encode: z.object({ name: z.codec(z.string(), z.string(), { decode: String, encode: reject }) })
}

for (const [name, send] of Object.entries(ASYNC_SENDS)) {
  void t.test(`an async ${name} in \`send\` fails the message`, async (t) => {
    const server = await startWithCompilers(t, ZOD, {
      schema: { websocket: { send } },
      websocketHandler: { init: (_args, ws) => ws.push({ name: 'ann' }) }
    })
    t.equal((await (await connect(t, server.url('/'))).closed).code, 1011)
    await turns()
    t.match(server.logs, [{ err: { message: /returned a promise/ } }])
  })
}

void t.test('a transform that throws runs once, and rejects only its message', async (t) => {
  const seen: string[] = []
  const receive = z.object({
    json: z.string().transform((text) => seen.push(text) && JSON.parse(text))
  })
  const server = await startReceiving(t, COMPILERS.zod, receive)
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ json: '{' }), 'rejected')
  t.equal(await client.ask({ json: '1' }), 'accepted')
  t.strictSame(seen, ['{', '1'])
  t.match(server.logs, [{ msg: /validator .* threw/, err: { type: 'SyntaxError' } }])
})

void t.test('leaves the schema usable for async parsing elsewhere', async (t) => {
  const server = await startReceiving(t, COMPILERS.zod, Rejecting)
  await (await connect(t, server.url('/'))).ask({ name: 'ann' })
  await t.rejects(Rejecting.parseAsync({ name: 'ann' }), { message: 'no database' })
})

void t.test('does not read a `z.lazy` before the app has started', async (t) => {
  const channels = ['general']
  const receive = z.object({ channel: z.lazy(() => z.enum(channels)) }).refine(() => true)
  const server = await startServer(t, (app) => {
    app.setValidatorCompiler(COMPILERS.zod as never)
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler: ANSWERING } })
    app.addHook('onListen', async () => { channels.push('sales') })
  })
  await until(() => channels.length === 2)
  t.equal(await (await connect(t, server.url('/'))).ask({ channel: 'sales' }), 'accepted')
  t.strictSame(server.logs, [])
})

void t.test('validates with a `z.lazy` that creates a new schema at each level', async (t) => {
  const createTree = (): z.ZodType => z.object({
    name: z.string().refine((name) => name !== 'admin'),
    children: z.lazy(() => z.array(createTree()))
  })
  const client = await connect(t, (await startReceiving(t, COMPILERS.zod, createTree())).url('/'))
  t.equal(await client.ask({ name: 'a', children: [{ name: 'b', children: [] }] }), 'accepted')
  t.equal(await client.ask({ name: 'a', children: [{ name: 'admin', children: [] }] }), 'rejected')
})

void t.test('validates with a schema whose definition is frozen', async (t) => {
  const receive = z.custom((value) => value === 1)
  Object.freeze(receive.def)
  const client = await connect(t, (await startReceiving(t, COMPILERS.zod, receive)).url('/'))
  t.strictSame([await client.ask('1'), await client.ask('2')], ['accepted', 'rejected'])
})

void t.test('validates with a schema that is frozen', async (t) => {
  const receive = z.object({ name: z.string() })
  receive.safeParse({})
  Object.freeze(receive._zod)
  Object.freeze(receive)
  const client = await connect(t, (await startReceiving(t, COMPILERS.zod, receive)).url('/'))
  t.strictSame([await client.ask({ name: 'a' }), await client.ask({})], ['accepted', 'rejected'])
})

void t.test('does not read a `z.lazy` or a getter before a message needs it', async (t) => {
  const read: string[] = []
  const note = (name: string): z.ZodType => {
    read.push(name)
    return z.string()
  }
  const receive = z.object({
    moves: z.array(z.lazy(() => note('lazy'))),
    users: z.array(z.object({ get name () { return note('getter') } }))
  })
  const client = await connect(t, (await startReceiving(t, COMPILERS.zod, receive)).url('/'))
  t.equal(await client.ask({ moves: [], users: [] }), 'accepted')
  t.strictSame(read, [])
  t.equal(await client.ask({ moves: ['e4'], users: [{ name: 'ann' }] }), 'accepted')
  t.strictSame(new Set(read), new Set(['lazy', 'getter']))
})

const isFree = async (name: string): Promise<boolean> => name !== 'bob' || await reject()

async function awaitParsed ({ parsed }: any, _state: unknown, ws: any): Promise<void> {
  ws.send(await Promise.resolve(parsed).then(() => 'resolved', ({ message }) => message))
}

void t.test('a transform can start an async parse with a part of `send`', async (t) => {
  const User = z.codec(z.string(), z.boolean(), { decode: isFree, encode: String })
  const receive = z.string().transform((name) => ({ parsed: User.parseAsync(name) }))
  const server = await startWithCompilers(t, ZOD, {
    schema: { websocket: { receive, send: z.union([z.string(), User]) } },
    websocketHandler: { handleIn: awaitParsed }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask('"ann"'), '"resolved"')
  t.equal(await client.ask('"bob"'), '"no database"')
})

void t.test('a transform may be a function without `apply`', async (t) => {
  const trim = (text: string): string => text.trim()
  Object.setPrototypeOf(trim, null)
  const server = await startReceiving(t, COMPILERS.zod, z.string().transform(trim))
  t.equal(await (await connect(t, server.url('/'))).ask('" ann "'), 'accepted')
})

void t.test('a procedure can share a union with `z.promise` with an async `receive`', async (t) => {
  const Value = z.union([z.boolean(), z.string().refine(async () => true), z.promise(z.number())])
  const get = createProcedure().query({ input: Value, handler: (input) => input })
  const server = await startWithCompilers(t, ZOD, {
    schema: { websocket: { receive: Value } },
    websocketHandler: { ...ANSWERING, procedures: { get } }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask('"a"'), 'rejected')
  t.hasStrict(await client.askJson({ $call: 'get', ref: '1', input: 1 }), { result: 1 })
})

// An async function that its library never awaits would accept anything, and could end the process.

const fail: any = async () => { throw new Error('the database is down') }
const handler = (): string => 'has run'

const DECLARED: Record<string, object> = {
  'v.check': v.object({ name: v.pipe(v.string(), v.check(fail)) }),
  'v.check in an async pipe': v.pipeAsync(v.string(), v.check(fail)),
  'v.transform': v.array(v.pipe(v.string(), v.transform(fail))),
  'v.custom': v.optional(v.custom(fail)),
  'an async field of v.object':
    v.object({ name: v.pipeAsync(v.string(), v.checkAsync(fail)) as never }),
  'a narrow of ArkType': type({ name: type('string').narrow(fail) }),
  'a morph of ArkType': type({ name: type('string').pipe(fail) }),
  'Type.Refine': Type.Object({ name: Type.Refine(Type.String(), fail) })
}

for (const [name, schema] of Object.entries(DECLARED)) {
  void t.test(`${name} fails the startup if it is async`, async (t) => {
    const error = { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /async.*in the handler/ }
    const save = procedure.query({ input: schema, handler })
    await t.rejects(serve(t, TypeBoxValidatorCompiler as Compiler, { save }), error)
    await t.rejects(startServer(t, (app) => {
      app.setValidatorCompiler(TypeBoxValidatorCompiler)
      addUntyped(app, {
        '/': { schema: { websocket: { receive: schema } }, websocketHandler: { handleIn () {} } }
      })
    }), error)
  })
}

const HIDDEN: Record<string, object> = {
  'v.check': v.pipe(v.string(), v.check(() => fail())),
  'v.transform': v.pipe(v.string(), v.transform(() => fail())),
  'v.lazy': v.lazy(() => v.custom(fail)),
  'v.lazy with a parameter': v.lazy((value) => value === 'a' ? v.custom(fail) : v.never())
}

for (const [name, field] of Object.entries(HIDDEN)) {
  void t.test(`a promise in ${name} fails only its call`, async (t) => {
    const save = procedure.query({ input: v.object({ name: field as never }), handler })
    const { api } = await serve(t, 'typebox', { save, ping: procedure.query({ handler }) })
    t.equal((await outcomeOf(api.save({ name: 'a' }))).statusCode, 500)
    t.equal(await api.ping(), 'has run')
  })
}
