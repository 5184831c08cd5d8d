// A JSON Schema that a library has exported is told apart from the library's own.
import { type } from 'arktype'
import t, { type Test } from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { connect } from '../../helpers/client.ts'
import { startServer, startUntyped } from '../../helpers/server.ts'

const User = z.object({ name: z.string() })

function serve (t: Test, receive: object) {
  return startUntyped(t, {
    schema: { websocket: { receive } },
    websocketHandler: { handleIn: ({ name }, _state, ws) => ws.push(name) }
  })
}

const EXPORTED: Record<string, [schema: object, reason: RegExp]> = {
  'the default draft': [z.toJSONSchema(User), /no schema with key or ref ".*2020-12/],
  'draft 7': [z.toJSONSchema(z.nanoid(), { target: 'draft-7' }), /unknown format "nanoid"/],
  'OpenAPI, which has no `$schema`': [
    z.toJSONSchema(z.nanoid(), { target: 'openapi-3.0' }), /unknown format "nanoid"/
  ]
}

for (const [title, [schema, reason]] of Object.entries(EXPORTED)) {
  void t.test(`the error for z.toJSONSchema has the same reason as REST: ${title}`, async (t) => {
    const rest = startServer(t, (app) => {
      app.post('/', { schema: { body: schema } }, async () => 'ok')
    })
    await t.rejects(rest, { message: reason })
    await t.rejects(serve(t, schema), { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: reason })
  })
}

void t.test('a result of z.toJSONSchema for draft 7 validates messages', async (t) => {
  const { url } = await serve(t, z.toJSONSchema(User, { target: 'draft-7' }))
  const client = await connect(t, url('/'))
  t.equal(await client.ask({ name: 'ann' }), 'ann')
  await t.rejects(client.ask({ name: 1 }), /closed 1008/)
})

const STANDARD = {
  '~standard': { version: 1, vendor: 'app', validate: (value: unknown) => ({ value }) }
}

const LIBRARY_SCHEMAS: Record<string, object> = {
  zod: User,
  valibot: v.object({ name: v.string() }),
  ArkType: type({ name: 'string' }),
  'a Standard Schema with a bare prototype': Object.create({ __proto__: null, ...STANDARD }),
  'a Standard Schema that is a plain object': STANDARD
}

for (const [title, schema] of Object.entries(LIBRARY_SCHEMAS)) {
  void t.test(`a library's own schema needs no compiler: ${title}`, async (t) => {
    const client = await connect(t, (await serve(t, schema)).url('/'))
    t.equal(await client.ask({ name: 'ann' }), 'ann')
  })
}

void t.test('the error for a Standard Schema with subschemas asks for compilers', async (t) => {
  await t.rejects(serve(t, { ...STANDARD, type: 'array', items: {} }), {
    code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /it is no JSON Schema.*setValidatorCompiler/
  })
})
