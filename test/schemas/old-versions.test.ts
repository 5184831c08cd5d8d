// A version of a schema library that would fail in silence fails the startup instead.
import { Type as Type0 } from '@sinclair/typebox'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { z as z3 } from 'zod/v3'
import { endAfter } from '../helpers/client.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { addUntyped, startServer, startUntyped } from '../helpers/server.ts'

const code = 'FST_WEBSOCK_INVALID_SCHEMA'
const websocketHandler = { handleIn () {}, handleInfo () {} }

function ofZod<Schema extends z.core.$ZodType> (major: number, minor: number, schema: Schema) {
  Object.assign(schema._zod, { version: { major, minor, patch: 0 } })
  return schema
}

const oldString = Type0.String()
const earlyRecord = (options = {}) => Object.assign(
  Type.Record(Type.String(), Type.Integer(), options),
  { patternProperties: { '^.*$': Type.Integer() } }
)

const OLD: Record<string, [schema: object, message: RegExp]> = {
  'zod/v3': [z3.object({ name: z3.string() }), /from zod 3 or `zod\/v3`/],
  'zod 4.6': [ofZod(4, 6, z.object({ name: z.string() })), /from zod before 4\.7/],
  'zod/mini 4.6': [ofZod(4, 6, mini.object({ name: mini.string() })), /from zod before 4\.7/],
  'TypeBox 0.34': [oldString, /from TypeBox 0\.34/],
  'a field of TypeBox 0.34': [Type.Object({ name: oldString }), /from TypeBox 0\.34/],
  'a record of TypeBox 1.4.12': [Type.Array(earlyRecord()), /TypeBox before 1\.4\.13/]
}

for (const [library, [schema, message]] of Object.entries(OLD)) {
  void t.test(`${library} fails the startup in each place`, async (t) => {
    for (const key of ['receive', 'send', 'info', 'answer']) {
      const route = { schema: { websocket: { [key]: schema } }, websocketHandler }
      await t.rejects(startUntyped(t, route), { code, message }, key)
    }
    const places = { input: schema, output: schema, message: schema, errors: { TAKEN: schema } }
    for (const [key, value] of Object.entries(places)) {
      const watch = procedure.join({ [key]: value, handler () {} })
      await t.rejects(start(t, { watch }), { code, message }, key)
    }
  })
}

void t.test('an async format of an older copy of zod lets no message pass', async (t) => {
  const name = ofZod(4, 6, z.stringFormat('free', async () => false))
  // Like that of zod 4.6, this check takes the promise for `true`.
  name._zod.check = ({ value }) => { name._zod.def.fn(value) }
  const server = await startUntyped(t, {
    schema: { websocket: { receive: z.object({ name }) } },
    websocketHandler: { handleIn: (_message, _state, ws) => ws.stop() }
  })
  t.equal((await endAfter(t, server.url('/'), { name: 'Ann' })).code, 1008)
})

void t.test('an async input fails the startup for a part of an older copy of zod', async (t) => {
  const name = ofZod(4, 6, z.stringFormat('free', async () => false))
  const claim = procedure.query({ input: z.object({ name }), handler () {} })
  await t.rejects(start(t, { claim }), { code, message: /from zod before 4\.7/ })
})

void t.test('a later zod and a closed record of an earlier TypeBox start', async (t) => {
  for (const input of [ofZod(5, 0, z.string()), earlyRecord({ additionalProperties: false })]) {
    await t.resolves(start(t, { save: procedure.query({ input, handler () {} }) }))
  }
})

/** Like that of an early TypeBox 1, this compiler ignores the refinements of today's form. */
function startWithEarlyCompiler (t: Test, receive: object) {
  const TypeBoxValidatorCompiler = () => (value: unknown) =>
    value === 'a' ? { error: new Error('must be an integer') } : { value }
  return startServer(t, (app) => {
    app.setValidatorCompiler(TypeBoxValidatorCompiler)
    addUntyped(app, { '/': { schema: { websocket: { receive } }, websocketHandler } })
  })
}

void t.test('the compiler of an early TypeBox fails the startup if messages need it', async (t) => {
  await t.rejects(startWithEarlyCompiler(t, Type.Integer()), {
    code, message: /`TypeBoxValidatorCompiler` runs on TypeBox before 1\./
  })
  await t.resolves(startWithEarlyCompiler(t, z.int()))
})
