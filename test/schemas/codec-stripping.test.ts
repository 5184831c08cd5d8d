// With a codec, `send` strips whether or not the app's validator returns a copy.
import { TypeBoxValidatorCompiler as typebox } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import { type } from 'arktype'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { connect } from '../helpers/client.ts'
import { COMPILERS, type Compiler } from '../helpers/procedures/libraries.ts'
import { addUntyped, startServer } from '../helpers/server.ts'

type Case = [send: object, compiler: unknown, message: unknown]

const isValid: Compiler = ({ schema }) => (data) =>
  schema['~standard'].validate(data).issues === undefined
const returnsSame: Compiler = (route) => (data) => isValid(route)(data) && { value: data }

const user = { name: 'Ann' }
const row = { ...user, hash: 'secret' }
const User = Type.Object({ name: Type.String() })
const ZodUser = z.object({ name: z.string() })

/** Sends a message, and returns what arrives. */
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
  return { logs, sent: decode(await (await connect(t, url('/'))).next() as Buffer) }
}

const CASES: Record<string, Case> = {
  TypeBox: [User, typebox, row],
  'TypeBox with Ajv': [User, undefined, row],
  zod: [ZodUser, COMPILERS.zod, row],
  'zod with a boolean': [ZodUser, isValid, row],
  'zod with the same value': [ZodUser, returnsSame, row],
  'valibot with a boolean': [v.object({ name: v.string() }), isValid, row],
  ArkType: [type({ name: 'string' }), undefined, row],
  'z.any': [z.any(), COMPILERS.zod, user]
}

for (const [name, given] of Object.entries(CASES)) {
  void t.test(`sends only the declared fields: ${name}`, async (t) => {
    t.strictSame(await send(t, given), { logs: [], sent: user })
  })
}

void t.test('TypeBox sends bytes in a field that is declared as a string', async (t) => {
  const File = Type.Object({ data: Type.Unsafe<Uint8Array>({ type: 'string' }) })
  const file = { data: Buffer.from([1, 2]) }
  t.strictSame((await send(t, [File, typebox, file])).sent, file)
})

void t.test('the compiler of TypeBox gets the same other warnings as Ajv', async (t) => {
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
