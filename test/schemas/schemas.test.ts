import { Type, TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import { Ajv } from 'ajv'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { asyncapi } from '../../src/asyncapi/index.ts'
import { typed } from '../../src/index.ts'
import { connect, type Client } from '../helpers/client.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import {
  addUntyped, startServer, type App, type ServerOptions, type Teardown
} from '../helpers/server.ts'

const messagePack = { opcode: 'binary', encode, decode } as const

type SetUp = (app: App) => unknown

const useZod: SetUp = (app) =>
  app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
const useTypeBox: SetUp = (app) => app.setValidatorCompiler(TypeBoxValidatorCompiler as never)

/** Connects to a route that answers with the message it got, or with the validation error. */
async function connectValidator (
  t: Teardown, receive: object, setUp?: SetUp, options?: ServerOptions
): Promise<Client> {
  const server = await startServer(t, async (app) => {
    await setUp?.(app)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive, send: typed() } },
        websocketHandler: {
          handleIn: (message, _state, ws) => ws.push([message]),
          handleInvalid: ({ error }, _state, ws) => ws.push(error.message.split('match: ')[1])
        }
      }
    })
  }, options)
  return connect(t, server.url('/'))
}

/** Returns what a client receives when the route sends this message. */
async function sendOne (
  t: Teardown, send: object, message: unknown, codec?: object, setUp?: SetUp
): Promise<unknown> {
  // The serializer's Ajv would print a line for each member of a union that has no `type`.
  const fastify = { serializerOpts: { ajv: { strictTypes: false } } }
  const server = await startServer(t, (app) => {
    setUp?.(app)
    addUntyped(app, {
      '/': {
        websocketOptions: { codec: codec as never },
        schema: { websocket: { send } },
        websocketHandler: { init: (_args, ws) => ws.push([message]) }
      }
    })
  }, { fastify })
  const frame = await (await connect(t, server.url('/'))).next()
  return typeof frame === 'string' ? JSON.parse(frame) : decode(frame)
}

const User = Type.Object({ id: Type.Integer(), name: Type.String() })
const Join = Type.Object({ event: Type.Literal('join'), room: Type.String() })
const Say = Type.Object({ event: Type.Literal('say'), text: Type.String({ maxLength: 5 }) })
const Base = Type.Object({ id: Type.Optional(Type.Integer()) })

const addShared: SetUp = (app) => {
  for (const [$id, schema] of Object.entries({ User, Join, Say })) app.addSchema({ $id, ...schema })
  app.addSchema({ $id: 'Chat', anyOf: [Type.Ref('Join'), Type.Ref('Say')] })
}

const USER_FORMS = {
  inline: User,
  'a reference': Type.Ref('User'),
  nullable: Type.Union([Type.Null(), Type.Ref('User')]),
  'an intersection': Type.Intersect([Type.Pick(User, ['id']), Type.Pick(User, ['name'])]),
  'a union': Type.Union([Type.Object({ title: Type.String(), posts: Type.Unknown() }), User])
}

for (const [form, schema] of Object.entries(USER_FORMS)) {
  void t.test(`ignores cycles and functions in stripped fields of ${form}`, async (t) => {
    const posts: object[] = []
    const user = { id: 1, name: 'ann', posts, save () {} }
    posts.push({ author: user })
    const send = Type.Record(Type.String(), schema)
    for (const codec of [undefined, messagePack]) {
      const sent = await sendOne(t, send, { user }, codec, addShared)
      t.strictSame(sent, { user: { id: 1, name: 'ann' } })
    }
  })
}

void t.test('rejects a function in a declared field behind a reference', async (t) => {
  const user = { id: 1, name: () => 'ann' }
  await t.rejects(sendOne(t, Type.Ref('User'), user, undefined, addShared), /closed 1011/)
})

void t.test('fills in defaults when it sends', async (t) => {
  const send = Type.Object({ role: Type.String({ default: 'guest' }) })
  for (const codec of [undefined, messagePack]) {
    t.strictSame(await sendOne(t, send, {}, codec), { role: 'guest' })
  }
})

const CHAT_FORMS = {
  references: Type.Union([Type.Ref('Join'), Type.Ref('Say')]),
  intersections: Type.Union([Type.Intersect([Base, Join]), Type.Intersect([Base, Say])]),
  'a shared union': Type.Ref('Chat'),
  'local definitions':
    { $defs: { Join, Say }, oneOf: [{ $ref: '#/$defs/Join' }, { $ref: '#/$defs/Say' }] }
}
const tooLong = { event: 'say', text: 'too long' }

for (const [form, schema] of Object.entries(CHAT_FORMS)) {
  void t.test(`reports the error of the selected member in ${form}`, async (t) => {
    const client = await connectValidator(t, schema, addShared)
    t.equal(await client.askJson(tooLong), 'message/text must NOT have more than 5 characters')
  })

  void t.test(`sends the selected member of ${form} without validating it`, async (t) => {
    t.strictSame(await sendOne(t, schema, { ...tooLong, secret: 1 }, undefined, addShared), tooLong)
  })
}

for (const [compiler, setUp] of Object.entries({ Ajv: undefined, TypeBox: useTypeBox })) {
  void t.test(`reports the selected member of a nested union with ${compiler}`, async (t) => {
    const receive = Type.Object({ last: Type.Union([Type.Null(), Join, Say]) })
    const client = await connectValidator(t, receive, setUp)
    t.match(await client.askJson({ last: tooLong }), /^message\/last\/text must not have more/i)
    t.strictSame(await client.askJson({ last: null }), { last: null })
  })

  void t.test(`handles a deep recursive union in linear time with ${compiler}`, async (t) => {
    // With `children` first, trying the members in turn would take 2^60 steps.
    const children = Type.Array(Type.Ref('Node'))
    const members = ['row', 'column'].map((kind) =>
      Type.Object({ children, kind: Type.Literal(kind) }))
    const schema = Type.Cyclic({ Node: Type.Union(members) }, 'Node')
    let tree = { children: [] as object[], kind: 'column' }
    for (let level = 0; level < 60; level++) tree = { children: [tree], kind: 'column' }

    const client = await connectValidator(t, schema, setUp)
    t.strictSame(await client.askJson(tree), tree)
    t.strictSame(await sendOne(t, schema, tree), tree)
  })
}

/** `child` precedes the discriminator, so trying members in turn doubles the work per level. */
function recursiveMembers (kinds: readonly string[], keywords: object): object[] {
  return kinds.map((kind) => ({
    ...keywords,
    required: ['kind'],
    properties: { child: { $ref: '#' }, kind: { const: kind } }
  }))
}

const KINDS = ['row', 'column']
const UNIONS_WITH_OTHER_TYPES: Readonly<Record<string, [members: object[], leaf: unknown]>> = {
  'nullable members': [recursiveMembers(KINDS, { type: 'object', nullable: true }), null],
  'members without a type': [recursiveMembers(KINDS, {}), { kind: 'row' }],
  'an array member': [
    [...recursiveMembers(KINDS, { type: 'object' }), { type: 'array', items: { $ref: '#' } }],
    [{ kind: 'row' }]
  ]
}

for (const [name, [anyOf, leaf]] of Object.entries(UNIONS_WITH_OTHER_TYPES)) {
  void t.test(`handles a deep recursive union with ${name} in linear time`, async (t) => {
    let valid = leaf
    let invalid = leaf
    for (let level = 0; level < 60; level++) {
      valid = { child: valid, kind: 'column' }
      invalid = { child: invalid, kind: 'unknown' }
    }
    const client = await connectValidator(t, { anyOf })
    t.strictSame(await client.askJson(valid), valid)
    t.match(await client.askJson(invalid), /^message\/kind must be/)
    t.strictSame(await sendOne(t, { anyOf }, valid), valid)
  })
}

void t.test('compiles a large recursive union once, not once per member', async (t) => {
  // Searching every combination of these members for a discriminator would take hours.
  const operations = Array.from({ length: 30 }, (_, index) => ({
    type: 'object',
    required: ['op', 'left', 'right'],
    properties: { op: { const: `op${index}` }, left: { $ref: '#' }, right: { $ref: '#' } }
  }))
  const zero = { type: 'object', required: ['op'], properties: { op: { const: 'zero' } } }
  const ajv = new Ajv()
  let recursiveSchemas = 0
  const client = await connectValidator(t, { anyOf: [zero, ...operations] }, (app) =>
    app.setValidatorCompiler(({ schema }) => {
      if (JSON.stringify(schema).includes('"left"')) recursiveSchemas++
      return ajv.compile(schema as object)
    }))
  const sum = { op: 'op7', left: { op: 'zero' }, right: { op: 'zero' } }
  t.strictSame(await client.askJson(sum), sum)
  t.equal(await client.askJson({ op: 'op7' }), "message must have required property 'left'")
  t.equal(recursiveSchemas, 1)
})

void t.test("applies TypeBox's refinement of a union", async (t) => {
  const refined = Type.Refine(Type.Union([Join, Say]), (message) => !('admin' in message))
  const message = { event: 'join', room: 'a' }
  const client = await connectValidator(t, refined, useTypeBox)
  t.strictSame(await client.askJson(message), message)
  t.type(await client.askJson({ ...message, admin: true }), 'string')
})

void t.test('applies the `type` of a union', async (t) => {
  const anyOf = [1, 2].map((op) => ({ required: ['0'], properties: { 0: { const: op } } }))
  const client = await connectValidator(t, { type: 'object', anyOf })
  t.equal(await client.askJson([1]), 'message must be object')
})

const useCoercingAjv: SetUp = (app) => {
  const ajv = new Ajv({ coerceTypes: 'array', useDefaults: true, removeAdditional: true })
  ajv.addKeyword({ keyword: 'even', validate: (_schema: boolean, n: number) => n % 2 === 0 })
  ajv.addFormat('email', /@corp\.example$/)
  app.setValidatorCompiler(({ schema }) => ajv.compile(schema as object))
}
const Invitation = Type.Object({
  to: Type.Optional(Type.Union([Type.String({ format: 'email' }), Type.Null()])),
  seats: Type.Optional(Type.Integer({ even: true, default: 2 }))
})

void t.test("uses the formats and keywords of the app's coercing Ajv", async (t) => {
  const client = await connectValidator(t, Invitation, useCoercingAjv)
  const valid = { to: 'ann@corp.example', seats: 4 }
  t.strictSame(await client.askJson(valid), valid)
  t.equal(await client.askJson({ to: 'ann@other.example' }), 'message/to must match format "email"')
  t.equal(await client.askJson({ seats: 3 }), 'message/seats must pass "even" keyword validation')
})

void t.test("does not coerce or fill in with the app's coercing Ajv", async (t) => {
  const client = await connectValidator(t, Invitation, useCoercingAjv)
  t.strictSame(await client.askJson({ to: null }), { to: null })
  t.equal(await client.askJson({ seats: '4' }), 'message/seats must be integer')
})

void t.test("uses Fastify's ajv options when the first route is in a zod plugin", async (t) => {
  const addZodPlugin: SetUp = (app) => app.register(async (child: App) => {
    useZod(child)
    const schema = { websocket: { send: z.string() } }
    addUntyped(child, { '/zod': { schema, websocketHandler: {} } })
  })
  const ajv = { customOptions: { formats: { email: /@corp\.example$/ } } }
  const receive = Type.String({ format: 'email' })
  const client = await connectValidator(t, receive, addZodPlugin, { fastify: { ajv } })
  t.equal(await client.askJson('"ann@other.example"'), 'message must match format "email"')
})

void t.test("validates with Fastify's JTD mode", async (t) => {
  const addRestRoute: SetUp = (app) =>
    app.post('/', { schema: { body: { type: 'string' } } }, () => '')
  const fastify = { ajv: { mode: 'JTD' } } as const
  const client = await connectValidator(t, { type: 'uint8' }, addRestRoute, { fastify })
  t.equal(await client.askJson('7'), 7)
  t.equal(await client.askJson('700'), 'message must be uint8')
})

void t.test('converts a builder of fluent-json-schema', async (t) => {
  const builder = { isFluentSchema: true, valueOf: () => ({ type: 'integer' }) }
  const client = await connectValidator(t, builder)
  t.equal(await client.askJson('"text"'), 'message must be integer')
})

const euros = { decode: (cents: number) => cents / 100, encode: (sum: number) => sum * 100 }

void t.test('encodes zod codecs for MessagePack, and keeps bytes', async (t) => {
  const body = z.instanceof(Uint8Array)
  for (const price of [
    z.codec(z.int(), z.number(), euros), mini.codec(mini.int(), mini.number(), euros)
  ]) {
    const message = { price: 12, body: Buffer.of(1), secret: 1 }
    const sent = await sendOne(t, z.object({ price, body }), message, messagePack, useZod)
    t.strictSame(sent, { price: 1200, body: Buffer.of(1) })
  }
})

void t.test('serializes the result of a call like other messages', async (t) => {
  const quote = procedure.query({
    output: z.object({ price: z.codec(z.int(), z.number(), euros) }),
    handler: () => ({ price: 12, secret: 1 })
  })
  const { peer } = await start(t, { quote }, { zod: true, options: { codec: messagePack } })
  const reply = await peer.client.ask(encode({ $call: 'quote', ref: '1' }))
  t.strictSame(decode(reply as Buffer), { $reply: '1', result: { price: 1200 } })
})

const LIBRARY_SCHEMAS = {
  valibot: v.object({ price: v.number() }),
  'zod/mini': mini.object({ price: mini.number() })
}

for (const [library, schema] of Object.entries(LIBRARY_SCHEMAS)) {
  void t.test(`strips with a ${library} schema for MessagePack, without a compiler`, async (t) => {
    t.strictSame(await sendOne(t, schema, { price: 5, secret: 1 }, messagePack), { price: 5 })
  })
}

const PLUGINS: Readonly<Record<string, SetUp>> = {
  'the AsyncAPI plugin': (app) => app.register(asyncapi),
  "zod's compiler": useZod
}

for (const [name, setUp] of Object.entries(PLUGINS)) {
  void t.test(`typed() params and querystring work with ${name}`, async (t) => {
    const server = await startServer(t, async (app) => {
      await setUp(app)
      app.get('/:room', {
        schema: { params: typed<{ room: string }>(), querystring: typed<{ user: string }>() },
        websocketHandler: { init: ({ params, query }, ws) => ws.push(params.room + query.user) }
      })
    })
    const client = await connect(t, server.url('/lobby?user=ann'))
    t.equal(await client.next(), 'lobbyann')
  })
}
