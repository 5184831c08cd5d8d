// With a codec, a validator strips what the route sends, unless the schema is a JSON Schema.
import { decode, encode } from '@msgpack/msgpack'
import { Type } from '@sinclair/typebox'
import { type } from 'arktype'
import t, { type Test } from 'tap'
import { TypeBoxValidatorCompiler as typebox } from 'type-provider-typebox5'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { connect } from '../helpers/client.ts'
import { addUntyped, startServer } from '../helpers/server.ts'
import { COMPILERS, type Compiler } from '../procedures/libraries.ts'

type Case = [send: object, compiler: unknown, message: unknown]

const isValid: Compiler = ({ schema }) => (data) =>
  schema['~standard'].validate(data).issues === undefined
const returnsSame: Compiler = (route) => (data) => isValid(route)(data) && { value: data }

const user = { name: 'Ann' }
const row = { ...user, hash: 'secret' }
const closed = { additionalProperties: false }
const User = Type.Object({ name: Type.String() })
const ClosedUser = Type.Object({ name: Type.String() }, closed)
const SealedUser = Type.Intersect([User, Type.Object({})], { unevaluatedProperties: false })
const ZodUser = z.object({ name: z.string() })

/** Sends a message twice, and returns what arrives. */
async function send (t: Test, [schema, compiler, message]: Case) {
  const { url, logs } = await startServer(t, (app) => {
    if (compiler !== undefined) app.setValidatorCompiler(compiler as never)
    addUntyped(app, {
      '/': {
        schema: { websocket: { send: schema } },
        websocketOptions: { codec: { opcode: 'binary', encode, decode } },
        websocketHandler: { init: (_args, ws) => { ws.send([message]) } }
      }
    })
  })
  await (await connect(t, url('/'))).next()
  return { logs, sent: decode(await (await connect(t, url('/'))).next() as Buffer) }
}

const UNSTRIPPED: Record<string, Case> = {
  'TypeBox 0.34': [User, typebox, row],
  'an open object in a closed one': [Type.Object({ user: User }, closed), typebox, { user: row }],
  'a record of numbers': [Type.Record(Type.Number(), Type.String()), typebox, row],
  'an open item': [Type.Array(User), typebox, [row]],
  'an open member that is not sent yet': [Type.Union([ClosedUser, Type.Object({})]), typebox, user],
  'an object that is sealed only elsewhere':
    [Type.Tuple([SealedUser, Type.Array(Type.Array(User))]), typebox, [user, [[row]]]],
  'zod with a boolean': [ZodUser, isValid, row],
  'zod with the same value': [ZodUser, returnsSame, row],
  'zod 3 with a boolean': [z3.object({ name: z3.string() }), isValid, row],
  'valibot with a boolean': [v.object({ name: v.string() }), isValid, row],
  ArkType: [type({ name: 'string' }), undefined, row]
}

for (const [name, given] of Object.entries(UNSTRIPPED)) {
  void t.test(`warns once, and sends the message as it is: ${name}`, async (t) => {
    const { sent, logs } = await send(t, given)
    t.strictSame(sent, given[2])
    t.equal(logs.length, 1)
    t.match(logs[0], { route: '/', schema: 'send', msg: /strips no.*additionalProperties: false/ })
  })
}

const endless = (): v.GenericSchema =>
  v.strictObject({ name: v.string(), friend: v.optional(v.lazy(endless)) })
const SOUND: Record<string, Case> = {
  'TypeBox 0.34 with Ajv': [User, undefined, row],
  'a closed object': [ClosedUser, typebox, user],
  'a sealed intersection': [SealedUser, typebox, user],
  'a record': [Type.Record(Type.String(), Type.Unknown()), typebox, user],
  'a closed, recursive object': [
    Type.Recursive((Self) => Type.Object({ ...User.properties, of: Type.Optional(Self) }, closed)),
    typebox,
    user
  ],
  zod: [ZodUser, COMPILERS.zod, row],
  'z.any': [z.any(), COMPILERS.zod, user],
  'z.strictObject with a boolean': [ZodUser.strict(), isValid, user],
  'a strict schema without end': [endless(), isValid, user],
  'v.strictObject with a boolean': [v.strictObject({ name: v.string() }), isValid, user],
  'ArkType that rejects': [type({ name: 'string', '+': 'reject' }), undefined, user],
  'ArkType that deletes': [type({ name: 'string', '+': 'delete' }), undefined, user]
}

for (const [name, given] of Object.entries(SOUND)) {
  void t.test(`does not warn: ${name}`, async (t) => {
    t.strictSame(await send(t, given), { logs: [], sent: user })
  })
}

void t.test('does not warn of a message without fields', async (t) => {
  const schema = z.union([ZodUser, z.string(), z.instanceof(Uint8Array)])
  for (const message of ['text', new Uint8Array(1)]) {
    t.strictSame((await send(t, [schema, COMPILERS.zod, message])).logs, [])
  }
  t.strictSame((await send(t, [z3.array(z3.string()), isValid, ['text']])).logs, [])
})

void t.test('the compiler of TypeBox 0.34 gets the same other warnings as Ajv', async (t) => {
  const Pay = Type.Object({ event: Type.Literal('pay'), cents: Type.Integer() })
  const refund = { event: 'refund', cents: 1 }
  async function warningsWith (compiler?: typeof typebox): Promise<string[]> {
    const { url, logs } = await startServer(t, (app) => {
      if (compiler !== undefined) app.setValidatorCompiler(compiler)
      addUntyped(app, {
        '/': {
          schema: { websocket: { receive: Type.Union([Pay, Type.Unknown()]), send: Pay } },
          websocketHandler: {
            on: { event: { pay: (_message, _state, ws) => ws.push(refund) } },
            handleIn () {}
          }
        }
      })
    })
    await (await connect(t, url('/'))).ask({ event: 'pay', cents: 1 })
    return logs.map(({ msg }) => msg)
  }
  const expected = await warningsWith()
  t.equal(expected.length, 2)
  t.strictSame(await warningsWith(typebox), expected)
})
