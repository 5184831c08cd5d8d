// A callback of `on` gets only the messages that are valid for its own member of the union.
import { TypeBoxValidatorCompiler } from '@fastify/type-provider-typebox'
import { type } from 'arktype'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import type { Compiler } from '../helpers/procedures/libraries.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

const Remove = Type.Object({ type: Type.Literal('remove'), id: Type.Integer() })
const Add = Type.Object({ type: Type.Literal('add') })
const Login = Type.Object({ token: Type.String() })
const ZodRemove = z.object({ type: z.literal('remove'), id: z.int() })
const ZodOther = z.object({ type: z.string() })
const ValibotRemove = v.object({ type: v.literal('remove'), id: v.number() })
const ValibotOther = v.object({ type: v.string() })
const ArkRemove = type({ type: "'remove'", id: 'number' })

const VALID = { type: 'remove', id: 1 }
/** It is invalid for `Remove`, and valid for each loose member. */
const INVALID = { type: 'remove', id: 'all', token: '' }
const OTHER = { type: 'other', token: '' }

const besideRemove = (member: object) => ({ anyOf: [Remove, member] })
const withType = (type: object) =>
  besideRemove({ type: 'object', properties: { type }, required: ['type'] })

const standardCompiler: Compiler = ({ schema }) => (data) => {
  const { issues, value } = schema['~standard'].validate(data)
  return issues === undefined ? { value } : { error: new Error(issues[0].message) }
}

const reply = (name: string) =>
  (message: unknown, _state: unknown, ws: any) => ws.push(JSON.stringify([name, message]))

interface Spec {
  readonly on?: object
  readonly compiler?: unknown
}

/** Starts a route. `send` resolves with the name of the callback, and with its message. */
async function serve (t: Test, receive: object, spec: Spec = {}) {
  const { on = { type: { remove: reply('remove') } } } = spec
  const compiler = spec.compiler ?? ('~standard' in receive ? standardCompiler : undefined)
  const { url, logs } = await startServer(t, (app) => {
    app.addSchema({ ...Login, $id: 'Login' })
    app.addSchema({ ...Remove, $id: 'Remove' })
    app.addSchema({ $id: 'Kind', const: 'remove' })
    if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive } },
        websocketHandler: {
          on: on as never,
          handleIn: reply('handleIn'),
          handleInvalid: ({ error }, state, ws) => reply('handleInvalid')(error.message, state, ws)
        }
      }
    })
  })
  const client = await connect(t, url('/'))
  const send = (message: object) => client.askJson<[string, any]>(message)
  return { send, reach: async (message: object) => (await send(message))[0], logs }
}

const LOOSE: Record<string, object> = {
  'a catch-all': withType(Type.String()),
  'a catch-all with a pattern': withType(Type.String({ pattern: '^[a-z]+$' })),
  'a catch-all that lists a literal': withType(Type.Union([Add.properties.type, Type.String()])),
  'a catch-all that excludes the known values':
    withType({ type: 'string', not: { enum: ['remove'] } }),
  'a member without the field': besideRemove(Login),
  'shared members': { anyOf: [{ $ref: 'Remove#' }, { $ref: 'Login#' }] },
  'a shared literal': {
    anyOf: [{ ...Remove, properties: { ...Remove.properties, type: { $ref: 'Kind#' } } }, Login]
  },
  'local definitions':
    { anyOf: [{ $ref: '#/$defs/Remove' }, { $ref: '#/$defs/Login' }], $defs: { Remove, Login } },
  'a member with an id': { anyOf: [{ ...Remove, $id: 'Own' }, Login] },
  'an intersection': Type.Union([Type.Intersect([Remove, Type.Object({})]), Login]),
  'a union in an intersection': Type.Intersect([Type.Object({}), Type.Union([Remove, Login])]),
  'a nested union': Type.Union([Type.Null(), Login, Type.Union([Add, Remove])]),
  'a catch-all of zod': z.union([ZodRemove, ZodOther]),
  'a catch-all of zod that comes first': z.union([ZodOther, ZodRemove]),
  'a catch-all of zod that excludes the known values':
    z.union([ZodRemove, z.object({ type: z.string().refine((type) => type !== 'remove') })]),
  'a loose object of zod': z.union([ZodRemove, z.looseObject({ token: z.string() })]),
  'a discriminated union of zod': z.discriminatedUnion('type', [ZodRemove]).or(ZodOther),
  'a refined union of zod': z.union([ZodOther, ZodRemove]).refine(() => true),
  'a transformed union of zod': z.union([ZodRemove, ZodOther]).transform((same) => same),
  'a lazy, nullable union of zod': z.lazy(() => z.union([ZodRemove, ZodOther])).nullable(),
  'an intersection of zod': z.union([z.object({}).and(ZodRemove), ZodOther]),
  'a union of zod/mini': mini.union([
    mini.object({ type: mini.enum(['remove', 'delete']), id: mini.int() }), ZodOther
  ]),
  'a lazy, refined union of zod': z.lazy(() =>
    z.discriminatedUnion('type', [ZodRemove]).or(ZodOther).refine(() => true)),
  'a catch-all of valibot': v.union([ValibotOther, ValibotRemove]),
  'a variant of valibot': v.variant('type', [ValibotRemove, ValibotOther]),
  'a lazy, piped union of valibot': v.pipe(v.lazy(() => v.union([
    ValibotOther, v.object({ type: v.picklist(['remove']), id: v.number() })
  ])), v.check(() => true)),
  'a catch-all of ArkType': ArkRemove.or({ type: 'string', token: 'string' }),
  'a member of ArkType without the field':
    type({ type: "'remove' | 'delete'", id: 'number' }).or({ token: 'string' }),
  'a cyclic union of ArkType': type.module({
    Message: 'Remove | Login',
    Remove: { type: "'remove'", id: 'number', 'next?': 'Message' },
    Login: { token: 'string' }
  }).Message,
  'a piped member of ArkType':
    ArkRemove.pipe((same) => same).or({ type: '/^other/', token: 'string' }),
  'a piped union of ArkType': ArkRemove.or({ token: 'string' }).pipe((same) => same)
}

for (const [name, receive] of Object.entries(LOOSE)) {
  void t.test(`the callback gets only its valid messages with ${name}`, async (t) => {
    const { send, reach, logs } = await serve(t, receive)
    t.strictSame(await send(VALID), ['remove', VALID])
    t.equal(await reach(INVALID), 'handleInvalid')
    t.equal(await reach(OTHER), 'handleIn')
    t.strictSame(logs, [])
  })
}

void t.test("the error describes the callback's member", async (t) => {
  const { send } = await serve(t, withType(Type.String()))
  t.match((await send(INVALID))[1], /message\/id must be integer$/)
})

const isOne = (message: any): boolean => message.type !== 'remove' || message.id === 1

const REFINED_INNER: Record<string, [receive: object, compiler?: unknown]> = {
  TypeBox: [
    Type.Union([Type.Refine(Type.Union([Remove, Add]), isOne), Login]), TypeBoxValidatorCompiler
  ],
  zod: [z.union([z.union([ZodRemove, z.null()]).refine(isOne), ZodOther])],
  valibot: [v.union([v.pipe(v.union([ValibotRemove, v.null()]), v.check(isOne)), ValibotOther])]
}

for (const [name, [receive, compiler]] of Object.entries(REFINED_INNER)) {
  void t.test(`${name}: the refinement of an inner union applies`, async (t) => {
    const { reach } = await serve(t, receive, { compiler })
    t.equal(await reach(VALID), 'remove')
    t.equal(await reach({ ...INVALID, id: 2 }), 'handleInvalid')
  })
}

void t.test('the keywords of the union itself apply', async (t) => {
  const { reach } = await serve(t, { type: 'object', oneOf: [Remove, Login] })
  t.equal(await reach(VALID), 'remove')
  t.equal(await reach({ ...VALID, token: '' }), 'handleInvalid')
})

void t.test('a member that forbids the field keeps its own messages', async (t) => {
  const { reach } = await serve(t, besideRemove({ ...Login, additionalProperties: false }))
  t.equal(await reach(INVALID), 'handleInvalid')
  t.equal(await reach({ token: '' }), 'handleIn')
})

void t.test('a message may match any member that lists its literal', async (t) => {
  const ByName = Type.Object({ type: Type.Literal('remove'), name: Type.String() })
  const { reach } = await serve(t, Type.Union([Remove, ByName, Login]))
  t.equal(await reach({ type: 'remove', name: 'a' }), 'remove')
})

const TUPLES: Record<string, object> = {
  TypeBox: Type.Union([
    Type.Tuple([Type.Literal(2), Type.Integer()]), Type.Tuple([Type.Integer(), Type.String()])
  ]),
  zod: z.union([z.tuple([z.literal(2), z.int()]), z.tuple([z.int(), z.string()])]),
  valibot: v.union([v.tuple([v.literal(2), v.number()]), v.tuple([v.number(), v.string()])]),
  ArkType: type(['2', 'number']).or(['number', 'string'])
}

for (const [name, receive] of Object.entries(TUPLES)) {
  void t.test(`${name}: a numbered callback gets only its valid tuples`, async (t) => {
    const { reach } = await serve(t, receive, { on: { 0: { 2: reply('call') } } })
    t.equal(await reach([2, 1]), 'call')
    t.equal(await reach([2, 'a']), 'handleInvalid')
    t.equal(await reach([3, 'a']), 'handleIn')
  })
}

void t.test('a message cannot reach a callback of another field of `on`', async (t) => {
  const Ping = Type.Object({ op: Type.Literal('ping') })
  const on = { type: { remove: reply('remove') }, op: { ping: reply('ping') } }
  const { reach } = await serve(t, Type.Union([Remove, Ping]), { on })
  t.equal(await reach({ op: 'ping' }), 'ping')
  t.equal(await reach({ op: 'ping', type: 'remove' }), 'handleInvalid')
})

void t.test('a catch-all that trims its field cannot reach the callback', async (t) => {
  const { reach } = await serve(t, z.union([ZodRemove, z.object({ type: z.string().trim() })]))
  t.equal(await reach({ type: ' remove' }), 'handleInvalid')
})

void t.test('a member may strip the field, or convert one kind into another', async (t) => {
  const { send } = await serve(t, z.union([
    ZodRemove.extend({ type: z.literal('remove').default('remove') }),
    z.object({ token: z.string() }),
    z.object({ delete: z.int() }).transform((old) => ({ type: 'remove', id: old.delete })),
    ZodOther.transform(() => ({ type: 'unknown' }))
  ]))
  t.strictSame(await send({ id: 1 }), ['remove', VALID])
  t.strictSame(await send({ delete: 1 }), ['remove', VALID])
  t.strictSame(await send(INVALID), ['handleIn', { token: '' }])
  t.strictSame(await send({ type: 'remove' }), ['handleIn', { type: 'unknown' }])
})

void t.test("a valid message runs its member's refinement once", async (t) => {
  let runs = 0
  const { reach } = await serve(t, z.union([ZodRemove.refine(() => ++runs), ZodOther]))
  t.equal(await reach(VALID), 'remove')
  t.equal(runs, 1)
})

void t.test('the callback gets the result of a transform around the union', async (t) => {
  const receive = z.union([ZodRemove, ZodOther]).transform((message) => ({ ...message, at: 5 }))
  const { send } = await serve(t, receive)
  t.strictSame(await send(VALID), ['remove', { ...VALID, at: 5 }])
})

const WITHOUT_OWN_MEMBER: Record<string, object> = {
  'one object for all messages': Type.Object({ type: Type.String() }),
  'a catch-all beside another literal': Type.Union([Add, Type.Object({ type: Type.String() })]),
  'typed()': typed()
}

for (const [name, receive] of Object.entries(WITHOUT_OWN_MEMBER)) {
  void t.test(`a callback that no member lists gets the messages of ${name}`, async (t) => {
    t.equal(await (await serve(t, receive)).reach(INVALID), 'remove')
  })
}

void t.test('starts with a dialect in which `enum` is no array', async (t) => {
  const receive = withType({ type: 'string', enum: { $data: '1/allowed' } })
  const websocketHandler = { on: { type: { remove () {} } }, handleIn () {} }
  const { logs } = await startServer(t, (app) => {
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler } })
  }, { fastify: { ajv: { customOptions: { $data: true } } } })
  t.strictSame(logs, [])
})
