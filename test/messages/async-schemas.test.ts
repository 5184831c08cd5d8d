import { serializerCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { createProcedure, typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import {
  addUntyped, startServer, type ServerOptions, type Teardown, type TestServer, type UntypedRoute
} from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'
import { COMPILERS, type Compiler } from '../procedures/libraries.ts'
import { STANDARD_COMPILERS } from '../procedures/standard-compilers.ts'

// tap fails a file that leaves a rejection unhandled, so every test here checks that too.

const reject = (): Promise<never> => Promise.reject(new Error('no database'))
const Rejecting = z.object({ name: z.string().refine(reject) })
const RejectingName = z.string().refine(reject)
const careless = STANDARD_COMPILERS['takes a promise for success']
/** What each compiler makes of a message whose validation is async. */
const BY_VERDICT = { rejected: COMPILERS.zod, accepted: careless }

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
  'z.custom inside z.lazy': z.object({ name: z.lazy(() => z.custom(reject)) })
}

const ANSWERING = {
  handleIn: (_message: unknown, _state: unknown, ws: any) => ws.push('accepted'),
  handleInvalid: (_problem: unknown, _state: unknown, ws: any) => ws.push('rejected')
}

function start (
  t: Teardown, compiler: Compiler, route: UntypedRoute, options?: ServerOptions
): Promise<TestServer> {
  return startServer(t, (app) => {
    app.setValidatorCompiler(compiler as never)
    app.setSerializerCompiler(serializerCompiler)
    addUntyped(app, { '/': route })
  }, options)
}

function startReceiving (t: Teardown, compiler: Compiler, receive: object): Promise<TestServer> {
  return start(t, compiler, { schema: { websocket: { receive } }, websocketHandler: ANSWERING })
}

/** The schemas that the warnings name, once a rejection has had the time to be reported. */
async function findWarned ({ logs }: TestServer): Promise<unknown[]> {
  await turns()
  return logs
    .filter(({ msg }) => msg.startsWith('a schema of messages has an async refinement'))
    .map(({ schema }) => schema)
}

for (const [name, receive] of Object.entries(ASYNC_ZOD)) {
  for (const [verdict, compiler] of Object.entries(BY_VERDICT)) {
    void t.test(`warns once about ${name} if the message is ${verdict}`, async (t) => {
      const server = await startReceiving(t, compiler, receive)
      const client = await connect(t, server.url('/'))
      t.equal(await client.ask({ name: 'ann' }), verdict)
      t.equal(await client.ask({ name: 'bob' }), verdict)
      t.strictSame(await findWarned(server), ['receive'])
    })
  }
}

for (const [name, compiler] of Object.entries({ safeParse: COMPILERS.valibot, careless })) {
  void t.test(`warns about an async valibot schema with the compiler ${name}`, async (t) => {
    const receive = v.objectAsync({ name: v.pipeAsync(v.string(), v.checkAsync(reject)) })
    const server = await startReceiving(t, compiler, receive)
    await (await connect(t, server.url('/'))).ask({ name: 'ann' })
    t.strictSame(await findWarned(server), ['receive'])
  })
}

void t.test('warns about an async `answer`', async (t) => {
  const server = await start(t, COMPILERS.zod, {
    schema: { websocket: { receive: typed(), send: typed(), answer: Rejecting } },
    websocketHandler: {
      init (_args, ws) { ws.run(() => ws.ask({}).catch(() => ws.send('no answer'))) },
      handleIn () {}
    }
  })
  const client = await connect(t, server.url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  t.equal(await client.askJson({ ref, name: 'ann' }), 'no answer')
  t.strictSame(await findWarned(server), ['answer'])
})

const ASYNC_SENDS = {
  refinement: Rejecting,
  encode: z.object({ name: z.codec(z.string(), z.string(), { decode: String, encode: reject }) })
}

for (const [name, send] of Object.entries(ASYNC_SENDS)) {
  void t.test(`warns about an async ${name} in \`send\``, async (t) => {
    const server = await start(t, COMPILERS.zod, {
      schema: { websocket: { send } },
      websocketHandler: { init: (_args, ws) => ws.push({ name: 'ann' }) }
    })
    t.equal((await (await connect(t, server.url('/'))).closed).code, 1011)
    t.strictSame(await findWarned(server), ['send'])
  })
}

void t.test('warns about an async `z.stringFormat`', async (t) => {
  // Before 4.7, zod takes the promise for `true`.
  const verdict = z.core.version.minor < 7 ? 'accepted' : 'rejected'
  const server = await startReceiving(t, COMPILERS.zod, z.stringFormat('free', reject))
  t.equal(await (await connect(t, server.url('/'))).ask('"ann"'), verdict)
  t.strictSame(await findWarned(server), ['receive'])
})

for (const [style, compiler] of Object.entries(STANDARD_COMPILERS)) {
  void t.test(`a transform that throws rejects a message if the compiler ${style}`, async (t) => {
    const receive = z.object({ json: z.string().transform((text) => JSON.parse(text)) })
    const server = await startReceiving(t, compiler, receive)
    const client = await connect(t, server.url('/'))
    t.equal(await client.ask({ json: '{' }), 'rejected')
    t.equal(await client.ask({ json: '1' }), 'accepted')
    t.match(server.logs, [{ msg: /validator .* threw/, err: { type: 'SyntaxError' } }])
    t.strictSame(await findWarned(server), [])
  })
}

void t.test('a transform that throws fails a serializer that drops a promise', async (t) => {
  const send = z.string().transform((text) => JSON.parse(text))
  const server = await start(t, careless, {
    schema: { websocket: { send } },
    serializerCompiler: () => (data: unknown) => JSON.stringify(send['~standard'].validate(data)),
    websocketHandler: { init: (_args: unknown, ws: any) => ws.push('{') }
  } as UntypedRoute)
  t.equal((await (await connect(t, server.url('/'))).closed).code, 1011)
  t.match(server.logs, [{ err: { message: /in JSON at position/ } }])
})

void t.test('a serializer that handles the promise decides what is sent', async (t) => {
  const send = z.string().transform((text) => JSON.parse(text))
  const server = await start(t, careless, {
    schema: { websocket: { send } },
    serializerCompiler: () => (data: unknown) => {
      const result = send['~standard'].validate(data)
      if (!(result instanceof Promise)) return JSON.stringify(result)
      result.catch(() => {})
      return '"fallback"'
    },
    websocketHandler: { init: (_args: unknown, ws: any) => ws.push('{') }
  } as UntypedRoute)
  t.equal(await (await connect(t, server.url('/'))).nextJson(), 'fallback')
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
const ZodName = z.string().refine(isFree)
const ValibotName = v.pipeAsync(v.string(), v.checkAsync(isFree))
const Throwing = z.string().transform((name) => {
  if (name === 'bob') throw new Error('no database')
  return name
})

/** A schema, and how a compiler starts to parse with it. */
const DEFERRED: Record<string, [object, (data: unknown) => unknown]> = {
  'parseAsync of zod': [ZodName, (data) => ZodName.parseAsync(data)],
  'validate of zod': [ZodName, (data) => ZodName['~standard'].validate(data)],
  'a transform that throws': [Throwing, (data) => Throwing['~standard'].validate(data)],
  'parseAsync of valibot': [ValibotName, (data) => v.parseAsync(ValibotName, data)]
}

async function awaitParsed ({ parsed }: any, _state: unknown, ws: any): Promise<void> {
  ws.send(await Promise.resolve(parsed).then(() => 'resolved', ({ message }) => message))
}

for (const [name, [receive, parse]] of Object.entries(DEFERRED)) {
  void t.test(`a handler can await the parse that its compiler starts: ${name}`, async (t) => {
    // At startup, a compiler is also tried with JSON Schema.
    const compiler: Compiler = ({ schema }) => (data) =>
      schema === receive && { value: { parsed: parse(data) } }
    const server = await start(t, compiler, {
      schema: { websocket: { receive } },
      websocketHandler: { handleIn: awaitParsed }
    })
    const client = await connect(t, server.url('/'))
    t.equal(await client.ask('"ann"'), 'resolved')
    t.equal(await client.ask('"bob"'), 'no database')
  })
}

void t.test('a transform can start an async parse with a part of `send`', async (t) => {
  const User = z.codec(z.string(), z.boolean(), { decode: isFree, encode: String })
  const receive = z.string().transform((name) => ({ parsed: User.parseAsync(name) }))
  const server = await start(t, COMPILERS.zod, {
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

void t.test('a compiler may leave the awaited result of a parse in the message', async (t) => {
  const receive = z.object({ json: z.string().transform((text) => JSON.parse(text)) })
  const isValid = async (data: unknown): Promise<boolean> => {
    try {
      return (await receive['~standard'].validate(data)).issues === undefined
    } catch {
      return false
    }
  }
  const compiler = () => (data: any) => {
    data.isValid = isValid(data)
    return true
  }
  const server = await start(t, compiler as never, {
    schema: { websocket: { receive } },
    websocketHandler: {
      handleIn: async (message, _state, ws) => ws.push(String(await message.isValid))
    }
  })
  t.equal(await (await connect(t, server.url('/'))).ask({ json: '{' }), 'false')
})

void t.test('a procedure can share a union with `z.promise` with an async `receive`', async (t) => {
  const Value = z.union([z.boolean(), z.string().refine(async () => true), z.promise(z.number())])
  const get = createProcedure().query({ input: Value, handler: (input) => input })
  const server = await start(t, COMPILERS.zod, {
    schema: { websocket: { receive: Value } },
    websocketHandler: { ...ANSWERING, procedures: { get } }
  })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask('"a"'), 'rejected')
  t.hasStrict(await client.askJson({ $call: 'get', ref: '1', input: 1 }), { result: 1 })
})
