// A plain object of schemas in place of a message schema.
import createSerializerCompiler from '@fastify/fast-json-stringify-compiler'
import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { Type as OldType } from '@sinclair/typebox'
import { Ajv } from 'ajv'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import S from 'fluent-json-schema'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer, startUntyped } from '../helpers/server.ts'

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

type Mistake = [key: string, schema: object, keys: string, route?: object]

const MISTAKES: Record<string, Mistake> = {
  'a status code': ['send', { 200: User }, '200'],
  'kinds of message': ['send', { hello: User, bye: User }, 'hello, bye'],
  'a forgotten `Type.Object`': ['send', { name }, 'name'],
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
  void t.test(`warns once at startup: ${title}`, async (t) => {
    const { logs } = await serve(t, { [key]: schema }, route)
    t.equal(logs.length, 1)
    t.hasStrict(logs[0], { level: 40, route: '/', schema: key })
    t.equal(logs[0]?.msg.split(', which is')[0],
      `the \`${key}\` schema of GET:/ validates and strips nothing in \`{ ${keys} }\``)
  })
}

void t.test('the route accepts and sends the same messages despite the warning', async (t) => {
  const { url, logs } = await startUntyped(t, {
    ...withTypeBox,
    schema: { websocket: { receive: { name }, send: { 200: User } } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  const client = await connect(t, url('/'))
  const message = '{"name":1,"passwordHash":"secret"}'
  t.equal(await client.ask(message), message)
  t.strictSame(logs.map(({ schema }) => schema), ['receive', 'send'])
})

void t.test("Fastify's default validator rejects such a `receive` at startup", async (t) => {
  await t.rejects(serve(t, { receive: { name } }), {
    code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /a plain object of schemas/
  })
})

void t.test('does not warn if the validator checks fields, and accepts non-objects', async (t) => {
  const validatorCompiler = ({ schema }: any) =>
    new Ajv({ strict: false }).compile('type' in schema ? schema : { properties: schema })
  const schemas = { receive: { name: text }, send: User }
  const { url, logs } = await serve(t, schemas, { validatorCompiler })
  const client = await connect(t, url('/'))
  client.send('{"name":{}}')
  t.equal((await client.closed).code, 1008)
  t.strictSame(logs, [])
})

void t.test('does not warn if the app has turned validation off', async (t) => {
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
  const ajv = new Ajv({ strict: false })
  const cache = new Map()
  function ofRoute ({ url, schema }: any) {
    if (!cache.has(url)) cache.set(url, ajv.compile(schema))
    return cache.get(url)
  }
  const receive = { type: 'object', properties: { name: text, data: { city: text } } }
  await checkSharedSchema(t, receive, { ofRoute })
})

void t.test("the check gives a coercing compiler nothing under a route's URL", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const compiledForRoute: object[] = []
  const receive = { type: 'object', properties: { data: { city: text } } }
  const { logs } = await startServer(t, (app) => {
    app.setValidatorCompiler(({ url, schema }) => {
      if (url === '/') compiledForRoute.push(schema)
      return ajv.compile(schema)
    })
    const route = { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }
    addUntyped(app, { '/': route })
  })
  t.strictSame(compiledForRoute, [{ city: text }], "only the route's own unknown keyword")
  t.strictSame(logs.map(({ schema }) => schema), ['receive'])
})

/** Starts an app with its own Ajv, and with the shared schema `Id`. */
async function listWarnedSchemas (t: Test, ajv: Ajv, receive: object) {
  const { logs } = await startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => ajv.compile(schema))
    app.addSchema({ $id: 'Id', ...text })
    const route = { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }
    addUntyped(app, { '/': route })
  })
  // Ajv also logs that `items` has no `type` beside it.
  const warnings = logs.filter(({ msg }) => !msg.startsWith('strict mode: missing type'))
  return warnings.map(({ schema }) => schema)
}

void t.test("the check resolves shared schemas that the app's Ajv lacks", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const receive = { name: text, items: { $ref: 'Id#' } }
  t.strictSame(await listWarnedSchemas(t, ajv, receive), ['receive'])
})

void t.test("the check adds no $id to the app's Ajv", async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const Item = { $id: 'Item', type: 'object', properties: { id: { $ref: 'Id#' } } }
  const receive = { name: text, items: { type: 'array', items: Item } }
  t.strictSame(await listWarnedSchemas(t, ajv, receive), ['receive'])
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
  await startServer(t, (app) => addUntyped(app, { '/chat': route }))
  t.strictSame(urls, ['/chat/websock-probe', '/chat/websock-probe'])
})

void t.test('warns of a plain object with a recursive field', async (t) => {
  const ajv = new Ajv({ strict: false, coerceTypes: true })
  const Tree = { $id: 'Tree', type: 'object', properties: { parent: { $ref: 'Tree' } } }
  t.strictSame(await listWarnedSchemas(t, ajv, { name: text, items: Tree }), ['receive'])
})

const Sku = { $id: 'Sku', type: 'string' }

class SkuSchema {
  $id = 'Sku'
  type = 'string'
}

const FIELDS_WITH_ID: Record<string, object> = {
  'a field': { sku: Sku },
  'a field that is named like a keyword': { note: text, items: Sku },
  'an instance of a class': { sku: new SkuSchema() },
  'a member of a union': { sku: { anyOf: [Sku, { type: 'null' }] } }
}

for (const [title, data] of Object.entries(FIELDS_WITH_ID)) {
  void t.test(`the check does not redirect another route's $ref to ${title}`, async (t) => {
    const Order = { $id: 'Order', type: 'object', properties: { data } }
    const Line = { type: 'object', properties: { sku: { $ref: 'Sku' } } }
    const routeOf = (receive: object) => ({
      schema: { websocket: { receive } },
      websocketHandler: { handleIn: (_message: any, _state: any, ws: any) => ws.push('valid') }
    })
    const { url, logs } = await startServer(t, (app) => {
      app.addSchema(Order)
      addUntyped(app, {
        '/order': routeOf(Order),
        '/lines': routeOf({ type: 'array', items: Line })
      })
    }, { fastify: { ajv: { customOptions: { strict: false } } } })
    const warnings = logs.filter(({ msg }) => msg.includes('a plain object of schemas'))
    t.strictSame(warnings.map(({ route }) => route), ['/order'])
    const client = await connect(t, url('/lines'))
    t.equal(await client.ask([{ sku: 'a' }]), 'valid')
    await t.rejects(client.ask([{ sku: {} }]), /closed 1008/)
  })
}

void t.test('the warning names a remedy for each mistake', async (t) => {
  const { logs } = await serve(t, { send: { 200: User } })
  t.match(logs[0]?.msg, /fields, wrap it in `Type\.Object\(…\)` or `z\.object\(…\)`/)
  t.match(logs[0]?.msg, /kinds of message, write a union whose members each require a literal/)
  t.match(logs[0]?.msg, /status codes, use the schema without its code/)
})

const Hello = Type.Object({ event: Type.Literal('hello'), name })
const Bye = Type.Object({ event: Type.Literal('bye'), name, reason: Type.String() })

const REMEDIES: Record<string, [schema: object, message: object]> = {
  'an object': [User, { name: 'ann' }],
  'a union': [Type.Union([Hello, Bye]), { event: 'bye', name: 'ann', reason: 'left' }]
}

for (const [title, [schema, message]] of Object.entries(REMEDIES)) {
  void t.test(`the remedy strips undeclared fields and ends the warning: ${title}`, async (t) => {
    const row = { ...message, passwordHash: 'secret' }
    const { url, logs } = await serve(t, { send: schema }, {}, row)
    const client = await connect(t, url('/'))
    t.strictSame(await client.nextJson(), message)
    t.strictSame(logs, [])
  })

  void t.test(`the remedy validates messages and ends the warning: ${title}`, async (t) => {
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
    { validatorCompiler: ({ schema }: any) => new Ajv({ strict: false }).compile(schema) }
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
  'a module of TypeBox 0.34': [OldType.Module({
    User: OldType.Object({ name: OldType.String(), data: OldType.Optional(OldType.Any()) })
  }).Import('User')],
  'fluent-json-schema': [S.object().prop('name', S.string()).prop('type', S.string())],
  zod: [z.object({ name: z.string() }), { validatorCompiler, serializerCompiler }]
}

for (const [title, [schema, route]] of Object.entries(SOUND_SCHEMAS)) {
  void t.test(`strips and validates without a warning: ${title}`, async (t) => {
    const { url, logs } = await serve(t, { receive: schema, send: schema }, route)
    const client = await connect(t, url('/'))
    t.strictSame(await client.nextJson(), { name: 'ann' })
    client.send('{"name":{}}')
    t.equal((await client.closed).code, 1008)
    t.strictSame(logs, [])
  })
}
