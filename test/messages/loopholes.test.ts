import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer } from '../helpers/server.ts'
import { COMPILERS } from '../procedures/libraries.ts'

const CLOSED = { additionalProperties: false }
const Remove = Type.Object({ type: Type.Literal('remove'), id: Type.Integer() })
const ZodRemove = z.object({ type: z.literal('remove'), id: z.int() })
/** It is invalid for `Remove`, and has the field of the member without `type`. */
const FORGED = { type: 'remove', id: 'all', token: '' }

const besideRemove = (member: object) => ({ anyOf: [Remove, member] })
const withType = (type: object) =>
  besideRemove({ type: 'object', properties: { type }, required: ['type'] })

/** Sends the forged message to a route, and resolves with its warnings and the callback's name. */
async function forge (t: Test, receive: object, compiler?: unknown) {
  const { url, logs } = await startServer(t, (app) => {
    app.addSchema({ $id: 'login', type: 'object', properties: { token: { type: 'string' } } })
    if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
    addUntyped(app, {
      '/': {
        schema: { websocket: { receive } },
        websocketHandler: {
          on: { type: { remove: (_message, _state, ws) => ws.push('remove') } },
          handleIn: (_message, _state, ws) => ws.push('handleIn'),
          handleInvalid: (_problem, _state, ws) => ws.push('handleInvalid')
        }
      }
    })
  })
  const client = await connect(t, url('/'))
  return { reached: await client.ask(FORGED), logs }
}

const UNDECLARED: Record<string, object> = {
  'lacks the field': besideRemove(Type.Object({ token: Type.String() })),
  'allows any other string': besideRemove(
    Type.Object({ token: Type.String() }, { additionalProperties: Type.String() })
  ),
  'is a shared schema': besideRemove({ $ref: 'login#' }),
  'is an intersection': besideRemove(
    Type.Intersect([Type.Object({ token: Type.String() }), Type.Object({ id: Type.String() })])
  ),
  'stands beside one that is no object': {
    anyOf: [Remove, Type.Null(), Type.Object({ token: Type.String() })]
  }
}

for (const [name, receive] of Object.entries(UNDECLARED)) {
  void t.test(`warns about a member that ${name}`, async (t) => {
    const { reached, logs } = await forge(t, receive)
    t.equal(reached, 'remove')
    t.equal(logs.length, 1)
    t.match(logs[0], {
      level: 40, route: '/', field: 'type', msg: /lacks `type` but allows it\. Set `additional/
    })
  })
}

const CATCH_ALL: Record<string, object> = {
  'any string': withType(Type.String()),
  'any short string': withType(Type.String({ maxLength: 40, pattern: '^[a-z]+$' })),
  'any value': withType(Type.Unknown()),
  'a literal or any string': withType(Type.Union([Type.Literal('ping'), Type.String()])),
  'all strings but another one': withType({ type: 'string', not: { enum: ['add'] } })
}

for (const [name, receive] of Object.entries(CATCH_ALL)) {
  void t.test(`warns about a member whose field accepts ${name}`, async (t) => {
    const { reached, logs } = await forge(t, receive)
    t.equal(reached, 'remove')
    t.equal(logs.length, 1)
    t.match(logs[0], { level: 40, field: 'type', msg: /catch-all .* `on\.type\.remove`\. Remove/ })
  })
}

const SOUND: Record<string, [receive: object, reached: string, compiler?: unknown]> = {
  'literals in all members': [withType(Type.Literal('add')), 'handleInvalid'],
  'a closed member': [besideRemove(Type.Object({ token: Type.String() }, CLOSED)), 'handleInvalid'],
  'a member that forbids the field': [
    besideRemove(Type.Object({ token: Type.String(), type: Type.Optional(Type.Never()) })),
    'handleInvalid'
  ],
  'a catch-all that excludes the known values': [
    withType({ type: 'string', not: { enum: ['remove'] } }), 'handleInvalid'
  ],
  'a catch-all with another prefix': [withType(Type.String({ pattern: '^x-' })), 'handleInvalid'],
  'a catch-all for shorter values': [withType(Type.String({ maxLength: 3 })), 'handleInvalid'],
  'an intersection of two unions': [
    {
      allOf: [
        withType(Type.Literal('add')),
        { anyOf: [Type.Object({ token: Type.String() }), Type.Object({ key: Type.String() })] }
      ]
    },
    'handleInvalid'
  ],
  'a catch-all for numbers': [withType(Type.Integer()), 'handleInvalid'],
  'a member that is no object': [besideRemove(Type.String()), 'handleInvalid'],
  'a zod object, which strips the field': [
    z.union([ZodRemove, z.object({ token: z.string() })]), 'handleIn', COMPILERS.zod
  ],
  'a zod union without a catch-all': [
    z.discriminatedUnion('type', [ZodRemove]), 'handleInvalid', COMPILERS.zod
  ]
}

for (const [name, [receive, expected, compiler]] of Object.entries(SOUND)) {
  void t.test(`the callback is safe, and nothing is logged, with ${name}`, async (t) => {
    t.strictSame(await forge(t, receive, compiler), { reached: expected, logs: [] })
  })
}

const NOTHING_TO_SKIP: Record<string, object> = {
  'one object for all messages': Type.Object({ type: Type.String() }),
  'a member without other fields': {
    anyOf: [Type.Object({ type: Type.Literal('remove') }), Type.Object({ type: Type.String() })]
  },
  'typed()': typed()
}

for (const [name, receive] of Object.entries(NOTHING_TO_SKIP)) {
  void t.test(`does not warn about ${name}`, async (t) => {
    t.strictSame(await forge(t, receive), { reached: 'remove', logs: [] })
  })
}

void t.test('cannot see the catch-all of a zod union', async (t) => {
  const receive = z.union([ZodRemove, z.object({ type: z.string() })])
  t.strictSame(await forge(t, receive, COMPILERS.zod), { reached: 'remove', logs: [] })
})

void t.test('warns about a catch-all for numbers beside a numbered callback', async (t) => {
  const receive = Type.Union([
    Type.Object({ op: Type.Literal(2), token: Type.String() }),
    Type.Object({ op: Type.Integer({ minimum: 0 }) })
  ])
  const websocketHandler = { on: { op: { 2 () {} } }, handleIn () {} }
  const { logs } = await startServer(t, (app) => {
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler } })
  })
  t.equal(logs.length, 1)
  t.match(logs[0], { field: 'op', msg: /`on\.op\.2`/ })
})

void t.test('starts with a schema in a dialect that it cannot read', async (t) => {
  const receive = withType({ type: 'string', not: { enum: { $data: '1/forbidden' } } })
  const websocketHandler = { on: { type: { remove () {} } }, handleIn () {} }
  const { logs } = await startServer(t, (app) => {
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler } })
  }, { fastify: { ajv: { customOptions: { $data: true } } } })
  t.strictSame(logs, [])
})
