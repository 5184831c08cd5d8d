import { decode, encode } from '@msgpack/msgpack'
import { Ajv } from 'ajv'
import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import {
  COMPILERS, outcomeOf, serve, warningsOf, type Compiler, type Library
} from '../helpers/procedures/libraries.ts'
import { brief, messagesOf, procedure } from '../helpers/procedures/server.ts'
import { until } from '../helpers/until.ts'

const codec = { opcode: 'binary', encode: (message: unknown) => encode(message), decode }
const WITH_CODEC = { options: { codec }, clientOptions: { codec } }

/** Sends a value in each way that a procedure can, and resolves with what each has delivered. */
async function sendEverywhere (
  t: Parameters<typeof serve>[0], library: Library | Compiler, schema: object, value: unknown
) {
  const app = await serve(t, library, {
    get: procedure.query({ output: schema, handler: () => value }),
    feed: procedure.stream({ message: schema, async * handler () { yield value } }),
    fail: procedure.query({
      errors: { NO: schema }, handler: (_input, call) => call.error('NO', value)
    }),
    room: procedure.join({ message: schema, handler: (_input, call) => call.subscribe('room') })
  })
  const peer = await app.connectPeer()
  await peer.enter('room', 1)
  app.server.app.websock.broadcast('room', value)
  const received = [
    await app.api.get(),
    await app.caller.get(),
    (await app.caller.feed().next()).value,
    (await outcomeOf(app.api.fail())).data,
    (await peer.next()).$message
  ]
  return { received, logs: app.logs }
}

const USER = { name: 'Ada', passwordHash: 'secret' }

void t.test('a root schema that yields undefined sends nothing of the value', async (t) => {
  const schema = z.object({ name: z.number() }).optional().catch(undefined)
  const { received } = await sendEverywhere(t, 'zod', schema, USER)
  t.strictSame(received, [undefined, undefined, null, null, null])
})

const KEEPING_COMPILERS: Record<string, [Compiler, object]> = {
  'a boolean': [({ schema }) => (data) => v.is(schema, data), v.object({ name: v.string() })],
  'only its error': [
    ({ schema }) => (data) => ({ error: schema.safeParse(data).error }),
    z.object({ name: z.string() })
  ],
  'the same object': [
    ({ schema }) => (value) => v.is(schema, value) && { value }, v.object({ name: v.string() })
  ],
  'the same object for a pipe': [
    ({ schema }) => (value) => v.is(schema, value) && { value },
    v.pipe(v.object({ name: v.string() }), v.description('A user'))
  ],
  'the same object for a transform': [
    ({ schema }) => (value) => schema.safeParse(value).success === true && { value },
    z.object({ name: z.string() }).transform((user) => user)
  ],
  'a promise': [
    ({ schema }) => async (data) => ({ value: await schema.parseAsync(data) }),
    z.object({ name: z.string() })
  ]
}

for (const [title, [compiler, schema]] of Object.entries(KEEPING_COMPILERS)) {
  void t.test(`strips although the validator returns ${title}`, async (t) => {
    const { received, logs } = await sendEverywhere(t, compiler, schema, USER)
    t.strictSame(received, Array(5).fill({ name: 'Ada' }))
    t.strictSame(logs, [])
  })
}

/** Validates with Ajv, which knows neither the refinements nor the transforms of zod. */
const viaJsonSchema: Compiler = ({ schema }) =>
  new Ajv({ strict: false }).compile(z.toJSONSchema(schema, { target: 'draft-7', io: 'input' }))

void t.test('a transform masks a field although the validator returns a boolean', async (t) => {
  const schema = z.object({ card: z.string().transform((card) => `****${card.slice(-4)}`) })
  const value = { card: '4242424242424242' }
  const { received, logs } = await sendEverywhere(t, viaJsonSchema, schema, value)
  t.strictSame(received, Array(5).fill({ card: '****4242' }))
  t.strictSame(logs, [])
})

void t.test('a result that only the validator accepts fails the call with 500', async (t) => {
  const output = z.object({ name: z.string().refine((name) => name !== '') })
  const { connectPeer, logs } = await serve(t, viaJsonSchema, {
    me: procedure.query({ output, handler: () => ({ ...USER, name: '' }) })
  })
  const peer = await connectPeer()
  t.equal(brief(await peer.ask('me')), 'me 500')
  t.notMatch(peer.client.received.join(), /secret/)
  t.match(logs, [{ procedure: 'me', err: { code: 'FST_WEBSOCK_UNSENDABLE' } }])
})

const FAILING_FIELDS = {
  'a transform that throws': z.string().transform(() => { throw new Error('a bug') }),
  'an async refinement': z.string().refine(async () => false)
}

for (const [title, name] of Object.entries(FAILING_FIELDS)) {
  void t.test(`${title} fails the call although the validator returns true`, async (t) => {
    const { connectPeer, logs } = await serve(t, viaJsonSchema, {
      me: procedure.query({ output: z.object({ name }), handler: () => USER })
    })
    const peer = await connectPeer()
    t.equal(brief(await peer.ask('me')), 'me 500')
    t.notMatch(peer.client.received.join(), /secret/)
    t.match(logs, [{ procedure: 'me', err: { code: 'FST_WEBSOCK_UNSENDABLE' } }])
  })
}

class Account {
  name = 'Ada'
  card = '4111 1111'
  passwordHash = 'secret'
  toJSON (): object { return { name: this.name, card: '****' } }
}

const VALIDATORS = { 'a copy': COMPILERS.zod, 'a boolean': viaJsonSchema }

for (const [title, compiler] of Object.entries(VALIDATORS)) {
  void t.test(`a z.object bypasses toJSON if the validator returns ${title}`, async (t) => {
    const schema = z.object({ name: z.string(), card: z.string() })
    const { received } = await sendEverywhere(t, compiler, schema, new Account())
    t.strictSame(received.pop(), { name: 'Ada', card: '****' }, 'but not in a broadcast')
    t.strictSame(received, Array(4).fill({ name: 'Ada', card: '4111 1111' }))
  })
}

void t.test('rejects only the schemas that lack their Type.Object', async (t) => {
  const shape = { name: Type.String() }
  const handler = (): unknown => USER
  const nested = procedure.query({ output: Type.Array({ user: shape } as never), handler })
  await t.rejects(serve(t, 'typebox', { nested }), {
    code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /nested\.output.*`\{ user \}`.*Type\.Object/
  })
  const { logs } = await serve(t, 'typebox', {
    wrapped: procedure.query({ output: Type.Object({ type: Type.Object(shape) }), handler }),
    untyped: procedure.query({ output: { properties: shape }, handler }),
    anything: procedure.query({ output: {}, handler })
  })
  t.strictSame(logs, [])
})

void t.test('logs the rejection of a promise that was not awaited', async (t) => {
  const handler = (): unknown => ({ user: Promise.reject(new Error('no database')) })
  const { api, logs } = await serve(t, 'zod', { me: procedure.query({ handler }) }, WITH_CODEC)
  t.equal((await outcomeOf(api.me())).statusCode, 500)
  await until(() => logs.length === 2)
  t.strictSame(logs.filter(({ err }) => err?.message === 'no database').length, 1)
})

void t.test('a schema can send the fields of a nested Error', async (t) => {
  const fields = { code: '23505', detail: 'Key (email)=(ann@example.com) already exists.' }
  const value = { error: Object.assign(new Error('duplicate key'), fields) }
  const output = z.object({ error: z.object({ code: z.string() }) })
  const { api } = await serve(t, 'zod', { get: procedure.query({ output, handler: () => value }) })
  t.strictSame(await api.get(), { error: { code: '23505' } })
})

void t.test('accepts a promise that the schema strips', async (t) => {
  const output = Type.Object({ name: Type.String() })
  const handler = (): unknown => ({ name: 'Ada', pending: Promise.resolve() })
  const { api, logs } = await serve(t, 'typebox', { get: procedure.query({ output, handler }) })
  t.strictSame([await api.get(), logs], [{ name: 'Ada' }, []])
})

void t.test('accepts instances from which a JSON Schema reads its values', async (t) => {
  const output = Type.Object({ error: Type.Object({ message: Type.String() }), re: Type.String() })
  const handler = (): unknown => ({ error: new Error('failed'), re: /a+/ })
  const { api, logs } = await serve(t, 'typebox', { get: procedure.query({ output, handler }) })
  t.strictSame([await api.get(), logs], [{ error: { message: 'failed' }, re: 'a+' }, []])
})

void t.test('a transform that changes a result in place runs once', async (t) => {
  const output = z.any().transform((row) => Object.assign(row, { count: row.count + 1 }))
  const { api } = await serve(t, 'zod', {
    get: procedure.query({ output, handler: () => ({ count: 0 }) }),
    find: procedure.query({ output: output.nullish(), handler: () => ({ count: 0 }) })
  })
  t.strictSame([await api.get(), await api.find()], [{ count: 1 }, { count: 1 }])
})

void t.test('points to procedure.stream for a generator as another handler', async (t) => {
  const { api, logs } = await serve(t, 'zod', {
    words: procedure.query({ async * handler () { yield 'a' } }),
    room: procedure.join({ * handler () { yield 'a' } }),
    feed: procedure.stream({ async * handler () { yield 'a' } })
  })
  t.equal((await outcomeOf(api.words())).statusCode, 500)
  t.strictSame(warningsOf(logs), ['words handler', 'room handler'])
  t.match(messagesOf(logs).slice(0, 2), [/`procedure.stream`/, /`procedure.stream`/])
})

/** Like the result of `pg`. */
class QueryResult {
  readonly rows = [{ at: new Date(0) }]
  readonly _parsers = [String]
  readonly _types = { getTypeParser () {}, text: {} }
}

for (const [title, spec] of Object.entries({ JSON: {}, 'a codec': WITH_CODEC })) {
  void t.test(`with ${title}, a result without an output loses its functions`, async (t) => {
    const result = new QueryResult()
    const { api, caller, logs } = await serve(t, 'zod', {
      save: procedure.mutation({ handler: () => result })
    }, spec)
    const sent = { rows: [{ at: new Date(0) }], _parsers: [null], _types: { text: {} } }
    t.strictSame([await api.save(), await caller.save()], [sent, sent])
    t.strictSame(result._parsers, [String])
    t.strictSame(warningsOf(logs), ['save output/_parsers/0'])
    t.match(logs[0]?.msg, /declare an `output`/)
  })
}

void t.test('elsewhere a function is an error, which names the field', async (t) => {
  const value = { parse () {} }
  const { caller } = await serve(t, 'zod', {
    declared: procedure.query({ output: typed(), handler: () => value }),
    feed: procedure.stream({ async * handler () { yield value } }),
    whole: procedure.query({ handler: () => String }),
    lazy: procedure.query({ handler: () => ({ user: { then () {} } }) }),
    big: procedure.query({ handler: () => ({ ...value, count: 1n }) })
  })
  await t.rejects(caller.declared(), { cause: { message: /at result\/parse/ } })
  await t.rejects(caller.feed().next(), { cause: { message: /at \$message\/parse/ } })
  await t.rejects(caller.whole(), { cause: { message: /the function at result:/ } })
  await t.rejects(caller.lazy(), { cause: { message: /at result\/user\/then: await/ } })
  await t.rejects(caller.big(), { cause: { message: /at result\/count/ } })
})
