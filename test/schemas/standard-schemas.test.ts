// A schema of zod, valibot or ArkType validates itself, whichever compilers the app has.
import { SerializerSelector } from '@fastify/fast-json-stringify-compiler'
import { type } from 'arktype'
import { createSerializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { connect } from '../helpers/client.ts'
import { outcomeOf, serve } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { addUntyped, startServer, type App } from '../helpers/server.ts'

type SetUp = (app: App) => unknown

const echo = (input: unknown): unknown => input
const hideToken = (key: string, value: unknown): unknown => key === 'token' ? undefined : value

/** Connects to a route that sends each valid message back, with a hash. */
async function connectToEcho (t: Test, websocket: object, setUp: SetUp = () => {}) {
  const { url } = await startServer(t, (app) => {
    setUp(app)
    addUntyped(app, {
      '/': {
        schema: { websocket },
        websocketHandler: {
          handleIn: (message, _state, ws) => ws.push({ ...message, hash: 'secret' }),
          handleInvalid: (_problem, _state, ws) => ws.push({ name: 'invalid' })
        }
      }
    })
  })
  return connect(t, url('/'))
}

const USERS = {
  zod: z.object({ name: z.string() }),
  'zod/mini': mini.object({ name: mini.string() }),
  valibot: v.object({ name: v.string() }),
  ArkType: type({ name: 'string' })
}

const APPS: Record<string, SetUp> = {
  'no compilers': () => {},
  "zod's compilers": (app) => app
    .setValidatorCompiler(validatorCompiler).setSerializerCompiler(createSerializerCompiler()),
  'a serializer for JSON Schema': (app) => app
    .setSerializerCompiler(SerializerSelector()({}, {}) as never),
  'compilers that check nothing': (app) => app
    .setValidatorCompiler(() => () => true).setSerializerCompiler(() => JSON.stringify)
}

for (const [library, User] of Object.entries(USERS)) {
  for (const [compilers, setUp] of Object.entries(APPS)) {
    void t.test(`${library} validates and strips in an app with ${compilers}`, async (t) => {
      const client = await connectToEcho(t, { receive: User, send: User }, setUp)
      t.strictSame(await client.askJson({ name: 'ann' }), { name: 'ann' })
      t.strictSame(await client.askJson({ name: 1 }), { name: 'invalid' })
    })
  }
}

void t.test('one procedure can mix libraries', async (t) => {
  const save = procedure.query({ input: USERS.valibot, output: USERS.zod, handler: echo })
  const { api } = await serve(t, 'typebox', { save })
  t.strictSame(await api.save({ name: 'ann' }), { name: 'ann' })
  t.equal((await outcomeOf(api.save({}))).statusCode, 400)
})

const SERIALIZERS: Record<string, (schema: any, data: unknown) => unknown> = {
  zod: (schema, data) => z.parse(schema, data),
  valibot: (schema, data) => v.parse(schema, data),
  ArkType: (schema, data) => schema(data),
  'Standard Schema': (schema, data) => schema['~standard'].validate(data).value
}
const shout = (name: string): string => `${name}!`
const SESSIONS: Record<string, object> = {
  zod: z.object({ name: z.string().transform(shout), token: z.string() }),
  valibot: v.object({ name: v.pipe(v.string(), v.transform(shout)), token: v.string() }),
  ArkType: type({ name: type('string').pipe(shout), token: 'string' })
}

for (const [library, send] of Object.entries(SESSIONS)) {
  for (const style of [library, 'Standard Schema']) {
    void t.test(`a serializer for ${style} hides a field of ${library}`, async (t) => {
      const client = await connectToEcho(t, { receive: z.any(), send }, (app) =>
        app.setSerializerCompiler(({ schema }) => (data) =>
          JSON.stringify(SERIALIZERS[style]!(schema, data), hideToken)))
      t.strictSame(await client.askJson({ name: 'ann', token: 'secret' }), { name: 'ann!' })
    })
  }
}

void t.test("the `replacer` of zod's serializer hides a field beside a codec", async (t) => {
  const cents = z.codec(z.int(), z.number(), { decode: (n) => n / 100, encode: (n) => n * 100 })
  const send = z.object({ credit: cents, token: z.string() })
  const client = await connectToEcho(t, { receive: z.any(), send }, (app) =>
    app.setSerializerCompiler(createSerializerCompiler({ replacer: hideToken })))
  t.strictSame(await client.askJson({ credit: 2, token: 'secret' }), { credit: 200 })
})

const RECORDS = {
  zod: z.record(z.string(), z.number()),
  valibot: v.record(v.string(), v.number()),
  ArkType: type({ '[string]': 'number' })
}

for (const [library, input] of Object.entries(RECORDS)) {
  void t.test(`an issue of ${library} keeps its keys whole`, async (t) => {
    const { api } = await serve(t, 'zod', { save: procedure.query({ input, handler: echo }) })
    for (const key of ['image/png', 'a~1b']) {
      const { issues } = await outcomeOf(api.save({ [key]: 'x' }))
      t.strictSame(issues.map(({ path }: any) => path), [[key]])
    }
  })
}

function otherSchema (validate: (value: unknown) => unknown): object {
  return Object.create({ '~standard': { version: 1, vendor: 'other', validate } })
}

void t.test('only a falsy `issues` means success', async (t) => {
  const input = otherSchema((issues) => ({ value: 'valid', issues }))
  const { api } = await serve(t, 'typebox', { check: procedure.query({ input, handler: echo }) })
  for (const issues of [undefined, null, false, 0, '']) t.equal(await api.check(issues), 'valid')
  t.equal((await outcomeOf(api.check([]))).statusCode, 400)
})

void t.test("another library uses the app's compilers, as an async one must", async (t) => {
  const schema = otherSchema(async (value) => ({ value }))
  const client = await connectToEcho(t, { receive: schema, send: schema }, (app) => app
    .setValidatorCompiler(() => (data) => ({ value: { name: data.name.toUpperCase() } }))
    .setSerializerCompiler(() => ({ name }) => JSON.stringify({ name })))
  t.strictSame(await client.askJson({ name: 'ann' }), { name: 'ANN' })
})

void t.test('the output of another library fails unless its validator copies it', async (t) => {
  const output = otherSchema((value) => ({ value }))
  const get = procedure.query({ output, handler: () => ({ hash: 'secret' }) })
  const { api, logs } = await serve(t, () => () => true, { get })
  t.equal((await outcomeOf(api.get())).statusCode, 500)
  t.match(logs, [{ err: { message: /return a stripped copy/ } }])
})

void t.test('another library may return a value that has nothing to strip', async (t) => {
  const isClean = (user: object): boolean => Object.keys(user).length === 1
  // yup copies only what it changes.
  const clean = (data: any): unknown => {
    if (!Array.isArray(data)) return isClean(data) ? data : { name: data.name }
    return data.every(isClean) ? data : data.map(clean)
  }
  const stripping = (data: unknown): object => ({ value: clean(data) })
  const strict = (data: object): boolean => [data].flat().every(isClean)
  const output = otherSchema(async (value) => ({ value }))
  const get = procedure.query({ output, handler: () => ({ name: 'Ann' }) })
  const list = procedure.query({ output, handler: () => [{ name: 'Ann' }] })
  for (const validate of [stripping, strict]) {
    const { api } = await serve(t, () => (data) => data !== null && validate(data), { get, list })
    t.strictSame([await api.get(), await api.list()], [{ name: 'Ann' }, [{ name: 'Ann' }]])
  }
})

void t.test('a replacer may write an empty Map as an object', async (t) => {
  const replacer = (_key: string, value: unknown): unknown =>
    value instanceof Map ? Object.fromEntries(value) : value
  const receive = z.object({}).transform(() => ({ scores: new Map() }))
  const send = z.object({ scores: z.map(z.string(), z.number()) })
  const client = await connectToEcho(t, { receive, send }, (app) =>
    app.setSerializerCompiler(createSerializerCompiler({ replacer })))
  t.strictSame(await client.askJson({}), { scores: {} })
})
