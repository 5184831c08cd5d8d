// A plain object of schemas in place of a schema.
import createSerializerCompiler from '@fastify/fast-json-stringify-compiler'
import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import { type } from 'arktype'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { S } from 'fluent-json-schema'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { connect } from '../../helpers/client.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { addUntyped, startServer, startUntyped } from '../../helpers/server.ts'

const name = Type.String()
const text = { type: 'string' }
const User = Type.Object({ name })
const ROW = { name: 'ann', passwordHash: 'secret' }

const codec = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse }
const withTypeBox = { validatorCompiler: TypeBoxValidatorCompiler }

/** Starts a route that sends `message` to each client. */
function serve (t: Test, websocket: object, route: object = {}, message: object = ROW) {
  return startUntyped(t, {
    ...route,
    schema: { websocket },
    websocketHandler: { init: (_args, ws) => ws.push(message), handleIn () {} }
  })
}

/** Matches the error for the plain object with these keys. */
function refusal (schema: string, keys: string) {
  return {
    code: 'FST_WEBSOCK_INVALID_SCHEMA',
    message: new RegExp(`${schema}\` cannot be compiled: \`{ ${keys} }\` is a plain object of`)
  }
}

const withZod = { validatorCompiler, serializerCompiler }
const withOwnSerializer = {
  serializerCompiler: (route: any) => createSerializerCompiler()({}, {})(route)
}

type Mistake = [key: string, schema: object, keys: string, route?: object]

const MISTAKES: Record<string, Mistake> = {
  'a status code': ['send', { 200: User }, '200'],
  'kinds of message': ['send', { hello: User, bye: User }, 'hello, bye'],
  'a forgotten `Type.Object`': ['send', { name }, 'name'],
  'the status `default`': ['send', { default: User }, 'default'],
  'a constant': ['send', { event: { const: 'hello' }, name }, 'event, name'],
  'a field for any value': ['send', { name: text, data: {} }, 'name, data'],
  'an id beside the fields': ['send', { $id: 'User', name }, 'name'],
  'a builder': ['send', { name: S.string() }, 'name'],
  'a field of ArkType': ['send', { name: type('string') }, 'name'],
  'a definition': ['send', { $ref: '#/$defs/user', $defs: { user: { name } } }, 'name'],
  "the app's own serializer for JSON Schema": ['send', { name }, 'name', withOwnSerializer],
  "zod's serializer": ['send', { name: z.string() }, 'name', withZod],
  "zod's validator": ['receive', { name: z.string() }, 'name', withZod],
  "Fastify's validator": ['receive', { name }, 'name'],
  "a nested object for Fastify's validator": ['receive', Type.Object({ user: { name } }), 'name'],
  'a nested object': ['send', Type.Object({ user: { name } }), 'name'],
  'a member of a union': ['send', Type.Union([Type.Null(), { name }]), 'name'],
  'fields of zod': ['send', { name: z.string() }, 'name', { validatorCompiler }],
  'a route with two codecs': [
    'send', { 200: User }, '200', { websocketOptions: { codec: { one: codec, two: codec } } }
  ],
  'a mistake beside grouped definitions': [
    'send',
    { definitions: { user: { id: text } }, type: 'object', properties: { user: { name } } },
    'name'
  ],
  '`receive`': ['receive', { name }, 'name', withTypeBox],
  'a nested object of `receive`': ['receive', Type.Object({ user: { name } }), 'name', withTypeBox],
  '`answer`': ['answer', { name }, 'name', withTypeBox],
  '`info`': ['info', { name }, 'name', withTypeBox]
}

for (const [title, [key, schema, keys, route]] of Object.entries(MISTAKES)) {
  void t.test(`the app does not start: ${title}`, async (t) => {
    await t.rejects(serve(t, { [key]: schema }, route), refusal(`schema.websocket.${key}`, keys))
  })
}

void t.test('finds the mistake in a shared schema', async (t) => {
  const route = { schema: { websocket: { send: { $ref: 'User#' } } }, websocketHandler: {} }
  const starting = startServer(t, (app) => {
    app.addSchema({ $id: 'User', name: text })
    addUntyped(app, { '/': route })
  })
  await t.rejects(starting, refusal('send', 'name'))
})

function serveJoin (t: Test, schemas: object, route: object = {}) {
  const room = procedure.join({ ...schemas, handler () {} })
  return startUntyped(t, { ...route, websocketHandler: { procedures: { room } } } as never)
}

void t.test('finds the mistake in each schema of a procedure', async (t) => {
  for (const part of ['input', 'output', 'message']) {
    const starting = serveJoin(t, { [part]: { name } }, withTypeBox)
    await t.rejects(starting, refusal(`procedures.room.${part}`, 'name'))
  }
  await t.rejects(serveJoin(t, { errors: { TAKEN: { name } } }), refusal('errors.TAKEN', 'name'))
})

void t.test('starts with a custom keyword whose value is a schema', async (t) => {
  const macro = (schema: object) => ({ additionalProperties: schema })
  const ajv = new Ajv({ strict: false }).addKeyword({ keyword: 'values', macro })
  const validatorCompiler = ({ schema }: any) => ajv.compile(schema)
  t.strictSame((await serve(t, { receive: { values: text } }, { validatorCompiler })).logs, [])
})

void t.test('starts if the serializer strips nothing with any schema', async (t) => {
  const serializerCompiler = () => JSON.stringify
  t.strictSame((await serve(t, { send: { name } }, { serializerCompiler })).logs, [])
})

void t.test('starts if the validator checks fields, and accepts non-objects', async (t) => {
  const validatorCompiler = ({ schema }: any) =>
    new Ajv({ strict: false }).compile('type' in schema ? schema : { properties: schema })
  const schemas = { receive: { name: text }, send: User }
  const { url, logs } = await serve(t, schemas, { validatorCompiler })
  const client = await connect(t, url('/'))
  client.send('{"name":{}}')
  t.equal((await client.closed).code, 1008)
  t.strictSame(logs, [])
})

void t.test('starts if the app has turned validation off', async (t) => {
  const { logs } = await serve(t, { receive: { name } }, { validatorCompiler: () => () => true })
  t.strictSame(logs, [])
})

const PATHS = ['/a', '/b']

/** Checks that two routes which share `receive` both accept only a string as `name`. */
async function checkSharedSchema (t: Test, receive: object, { ofApp, ofRoute }: any) {
  const route = {
    validatorCompiler: ofRoute,
    schema: { websocket: { receive } },
    websocketHandler: { handleIn: (message: any, _state: any, ws: any) => ws.push(message.name) }
  }
  const { url } = await startServer(t, (app) => {
    if (ofApp !== undefined) app.setValidatorCompiler(ofApp)
    for (const path of PATHS) addUntyped(app, { [path]: route })
  })
  for (const path of PATHS) {
    const client = await connect(t, url(path))
    t.equal(await client.ask({ name: 'ann' }), 'ann')
    await t.rejects(client.ask({ name: {} }), /closed 1008/)
  }
}

void t.test('the check changes no verdict of a compiler that chooses by URL', async (t) => {
  const withFormat = new Ajv({ formats: { nick: /a/ } })
  // It compiles the check's first probe, and then rejects the shared schema.
  const other = new Ajv({ keywords: ['field'] })
  const ofApp = ({ url, schema }: any) =>
    PATHS.includes(url) ? withFormat.compile(expandShorthand(schema)) : other.compile(schema)
  await checkSharedSchema(t, { name: { type: 'string', format: 'nick' } }, { ofApp })
})

void t.test('the check changes no verdict of a compiler that caches by URL', async (t) => {
  const ajv = new Ajv()
  const cache = new Map()
  function ofRoute ({ url, schema }: any) {
    if (!cache.has(url)) cache.set(url, ajv.compile(expandShorthand(schema)))
    return cache.get(url)
  }
  await checkSharedSchema(t, { name: text }, { ofRoute })
})

void t.test("the check gives a coercing compiler nothing under a route's URL", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const compiledForRoute: object[] = []
  const receive = { type: 'object', properties: { data: { city: text } } }
  const starting = startServer(t, (app) => {
    app.setValidatorCompiler(({ url, schema }) => {
      if (url === '/') compiledForRoute.push(schema)
      return ajv.compile(schema)
    })
    const route = { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }
    addUntyped(app, { '/': route })
  })
  await t.rejects(starting, refusal('receive', 'city'))
  t.strictSame(compiledForRoute, [{ city: text }], "only the route's own unknown keyword")
})

/** Starts an app with its own Ajv, and with the shared schema `Id`. */
function startWithAjv (t: Test, ajv: Ajv, receive: object) {
  return startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => ajv.compile(schema))
    app.addSchema({ $id: 'Id', ...text })
    const route = { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }
    addUntyped(app, { '/': route })
  })
}

void t.test("the check resolves shared schemas that the app's Ajv lacks", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const receive = { name: text, items: { $ref: 'Id#' } }
  await t.rejects(startWithAjv(t, ajv, receive), refusal('receive', 'name'))
})

void t.test("the check adds no $id to the app's Ajv", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const Item = { $id: 'Item', type: 'object', properties: { id: { $ref: 'Id#' } } }
  const receive = { name: text, items: { type: 'array', items: Item } }
  await t.rejects(startWithAjv(t, ajv, receive), refusal('receive', 'name'))
  t.doesNotThrow(() => ajv.addSchema(Item))
})

void t.test("the check calls a route's own compiler with a URL below the route's", async (t) => {
  const ajv = new Ajv({ strict: false })
  const urls: string[] = []
  function validatorCompiler ({ url, schema }: any) {
    if ('field' in schema || 'city' in schema) urls.push(url)
    return ajv.compile(schema)
  }
  const receive = { type: 'object', properties: { data: { city: text } } }
  const route = {
    validatorCompiler, schema: { websocket: { receive } }, websocketHandler: { handleIn () {} }
  }
  const starting = startServer(t, (app) => addUntyped(app, { '/chat': route }))
  await t.rejects(starting, refusal('receive', 'city'))
  t.strictSame(urls, ['/chat/websock-probe', '/chat/websock-probe'])
})

void t.test('rejects a plain object with a recursive field', async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const Tree = { $id: 'Tree', type: 'object', properties: { parent: { $ref: 'Tree' } } }
  await t.rejects(startWithAjv(t, ajv, { name: text, items: Tree }), refusal('receive', 'name'))
})

void t.test("the check does not redirect another route's $ref", async (t) => {
  const values = { keyword: 'values', macro: () => ({ additionalProperties: text }) }
  const data = { values: { $id: 'Sku', ...text } }
  const Order = { $id: 'Order', type: 'object', properties: { data } }
  const Line = { type: 'object', properties: { sku: { $ref: 'Sku' } } }
  const routeOf = (receive: object) => ({
    schema: { websocket: { receive } },
    websocketHandler: { handleIn: (_message: any, _state: any, ws: any) => ws.push('valid') }
  })
  const { url } = await startServer(t, (app) => {
    app.addSchema(Order)
    addUntyped(app, { '/order': routeOf(Order), '/lines': routeOf({ type: 'array', items: Line }) })
  }, { fastify: { ajv: { customOptions: { strict: false, keywords: [values] } } } })
  const client = await connect(t, url('/lines'))
  t.equal(await client.ask([{ sku: 'a' }]), 'valid')
  await t.rejects(client.ask([{ sku: {} }]), /closed 1008/)
})

void t.test('the error names a remedy for each mistake', async (t) => {
  const message = await serve(t, { send: { 200: User } }).catch((error) => error.message)
  t.match(message, /fields, wrap it in `Type\.Object\(…\)`, `z\.object\(…\)`/)
  t.match(message, /kinds of message, write a union whose members each require a literal/)
  t.match(message, /status codes, use the schema without its code/)
})

const Hello = Type.Object({ event: Type.Literal('hello'), name })
const Bye = Type.Object({ event: Type.Literal('bye'), name, reason: Type.String() })

const REMEDIES: Record<string, [schema: object, message: object]> = {
  'an object': [User, { name: 'ann' }],
  'a union': [Type.Union([Hello, Bye]), { event: 'bye', name: 'ann', reason: 'left' }]
}

for (const [title, [schema, message]] of Object.entries(REMEDIES)) {
  void t.test(`the remedy strips undeclared fields: ${title}`, async (t) => {
    const row = { ...message, passwordHash: 'secret' }
    const { url, logs } = await serve(t, { send: schema }, {}, row)
    const client = await connect(t, url('/'))
    t.strictSame(await client.nextJson(), message)
    t.strictSame(logs, [])
  })

  void t.test(`the remedy validates messages: ${title}`, async (t) => {
    const { url, logs } = await startUntyped(t, {
      ...withTypeBox,
      schema: { websocket: { receive: schema, send: schema } },
      websocketHandler: { handleIn: (received, _state, ws) => ws.push(received) }
    })
    const client = await connect(t, url('/'))
    t.strictSame(await client.askJson(message), message)
    client.send({ ...message, name: 1 })
    t.equal((await client.closed).code, 1008)
    t.strictSame(logs, [])
  })
}

/** Compilers that wrap the fields themselves, as apps do for Joi or yup. */
const withFields = {
  validatorCompiler: ({ schema }: any) => (data: unknown) => {
    const { data: value, error } = z.object(schema).safeParse(data)
    return error === undefined ? { value } : { error }
  },
  serializerCompiler: ({ schema }: any) => (data: unknown) =>
    JSON.stringify(z.object(schema).parse(data))
}

/** Compilers that keep the shorthand of Fastify 4. */
const withShorthand = {
  validatorCompiler: ({ schema }: any) => new Ajv().compile(expandShorthand(schema)),
  serializerCompiler: ({ schema }: any) =>
    createSerializerCompiler()({}, {})({ schema: expandShorthand(schema) } as never)
}

function expandShorthand (schema: any) {
  return 'type' in schema ? schema : { type: 'object', properties: schema }
}

/** Wraps the fields of zod, and leaves JSON Schema to TypeBox. */
const withZodFields = {
  ...withFields,
  validatorCompiler: (route: any) => route.schema.name instanceof z.ZodType
    ? withFields.validatorCompiler(route)
    : TypeBoxValidatorCompiler(route)
}

const withLenientAjv = {
  validatorCompiler: ({ schema }: any) => new Ajv({ strict: false }).compile(schema)
}

const objectOf = (properties: object) => ({ type: 'object', properties })
const same = (value: string): string => value

const SOUND_SCHEMAS: Record<string, [schema: object, route?: object]> = {
  "fields for the app's own compilers": [{ name: z.string() }, withFields],
  "fields for the app's own validator, with a codec": [
    { name: z.string() },
    { validatorCompiler: withFields.validatorCompiler, websocketOptions: { codec } }
  ],
  'fields for a validator that supports JSON Schema too': [{ name: z.string() }, withZodFields],
  'such fields, one of which has an `$id` in its default': [
    { name: z.string(), boss: z.any().default({ $id: '7' }).transform(() => undefined) },
    withZodFields
  ],
  "a shorthand for the app's own compilers": [{ name: text }, withShorthand],
  'grouped definitions': [{
    ...objectOf({ name: { $ref: '#/definitions/user/name' } }),
    definitions: { user: { name: text } }
  }],
  'grouped definitions in a nested schema': [
    objectOf({
      name: { $ref: '#/properties/boss/$defs/user/name' },
      boss: { type: 'object', $defs: { user: { name: text } } }
    }),
    withLenientAjv
  ],
  'definitions under an unknown keyword': [
    { properties: { name: { $ref: '#/shared/name' } }, shared: { name: text } }, withLenientAjv
  ],
  'annotations that resemble schemas': [
    objectOf({ name: text, a: { 'x-meta': text }, b: { meta: { type: 'secret' } } }), withLenientAjv
  ],
  'fields that are named like keywords': [objectOf({
    name: text,
    type: text,
    items: text,
    enum: text,
    validate: text,
    properties: objectOf({ not: text })
  })],
  'data that resembles a schema': [objectOf({ name: text, kind: { const: { type: 'a' } } })],
  'a record': [Type.Object({ name, tags: Type.Optional(Type.Record(name, Type.Any())) })],
  'a cyclic type': [
    Type.Cyclic({ User: Type.Object({ name, boss: Type.Optional(Type.Ref('User')) }) }, 'User')
  ],
  '`Type.Unsafe`': [Type.Unsafe(objectOf({ name: text }))],
  '`Type.Codec`': [Type.Object({ name: Type.Codec(name).Decode(same).Encode(same) }), withTypeBox],
  '`Type.Module`': [Type.Module({
    User: Type.Object({ name: Type.String(), data: Type.Optional(Type.Any()) })
  }).User],
  'fluent-json-schema': [S.object().prop('name', S.string()).prop('type', S.string())],
  zod: [z.object({ name: z.string() }), { validatorCompiler, serializerCompiler }]
}

for (const [title, [schema, route]] of Object.entries(SOUND_SCHEMAS)) {
  void t.test(`starts, strips and validates: ${title}`, async (t) => {
    const { url, logs } = await serve(t, { receive: schema, send: schema }, route)
    const client = await connect(t, url('/'))
    t.strictSame(await client.nextJson(), { name: 'ann' })
    client.send('{"name":{}}')
    t.equal((await client.closed).code, 1008)
    t.strictSame(logs, [])
  })
}

void t.test("a procedure starts with a shorthand for the app's own compilers", async (t) => {
  const shape = { name: text }
  const schemas = { input: shape, output: shape, message: shape, errors: { TAKEN: shape } }
  t.strictSame((await serveJoin(t, schemas, withShorthand)).logs, [])
})
