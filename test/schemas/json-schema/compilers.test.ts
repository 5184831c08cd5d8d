import { Type } from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import t from 'tap'
import { typed } from '../../../src/index.ts'
import { ask, connectAndSend, endAfter } from '../../helpers/client.ts'
import { addUntyped, startServer, startUntyped } from '../../helpers/server.ts'

const corp = /@corp\.example$/
const strict = { coerceTypes: false, useDefaults: false, removeAdditional: false }
const email = { type: 'object', properties: { to: { type: 'string', format: 'email' } } }

void t.test('message schemas use the ajv and serializerOpts of the app', async (t) => {
  const to = { type: 'string', format: 'email', example: 'x' }
  const receive = { type: 'object', properties: { to, n: { type: 'integer', default: 1 } } }
  const send = { type: 'object', properties: { v: { type: 'integer' }, ok: { type: 'string' } } }
  const onCreate = (ajv: { addFormat: (name: string, format: RegExp) => void }): void => {
    ajv.addFormat('email', corp)
  }
  for (const [schema, ajv] of [
    [receive, { customOptions: { keywords: ['example'] }, onCreate }],
    // The app's formats override those of ajv-formats.
    [email, { customOptions: { formats: { email: corp } } }],
    [email, { customOptions: { ...strict, formats: { email: corp } } }]
  ] as const) {
    // A REST route with a schema makes Fastify create its default compiler.
    for (const others of [{}, { '/http': { querystring: { type: 'object' } } }]) {
      const server = await startServer(t, (app) => {
        for (const [path, schema] of Object.entries(others)) app.get(path, { schema }, () => ({}))
        addUntyped(app, {
          '/ws': {
            schema: { websocket: { receive: schema, send } },
            websocketHandler: {
              handleIn: (message, _state, ws) => ws.push({ v: 1.2, ok: JSON.stringify(message) }),
              handleInvalid: (_problem, _state, ws) => ws.push({ ok: 'refused' })
            }
          }
        })
      }, { fastify: { ajv, serializerOpts: { rounding: 'ceil' } } as never })
      const valid = '{"to":"a@corp.example"}'
      const answer = JSON.stringify({ v: 2, ok: valid })
      t.equal(await ask(t, server.url('/ws'), valid), answer, JSON.stringify(ajv))
      t.equal(await ask(t, server.url('/ws'), '{"to":"a@evil.example"}'), '{"ok":"refused"}')
      if (schema !== receive) continue
      t.equal(await ask(t, server.url('/ws'), '{"n":"1"}'), '{"ok":"refused"}', 'not coerced')
    }
  }
})

void t.test('closes with 1011 for a function or symbol in a declared field', async (t) => {
  const values: Record<string, unknown> = {
    fn: () => {},
    symbol: Symbol('s'),
    nested: { a: [() => {}] },
    hole: [undefined],
    json: { toJSON: () => undefined },
    good: { a: undefined, b: [null] }
  }
  for (const v of [{}, { type: 'object', additionalProperties: true }, { anyOf: [{}] }]) {
    const server = await startUntyped(t, {
      schema: { websocket: { receive: {}, send: { type: 'object', properties: { v } } } },
      websocketHandler: { handleIn: (n, _state, ws) => ws.push({ v: values[n], more: () => {} }) }
    }, { level: 'silent' })
    for (const name of Object.keys(values)) {
      const client = await connectAndSend(t, server.url('/'), JSON.stringify(name))
      if (name === 'good') t.equal(await client.next(), '{"v":{"b":[null]}}')
      else t.equal((await client.closed).code, 1011, `${name} in ${JSON.stringify(v)}`)
    }
  }
})

void t.test('the error for an unsendable message names its discriminator', async (t) => {
  const errors: string[] = []
  const send = Type.Union(['a', 'b'].map((event) =>
    Type.Object({ event: Type.Literal(event), n: Type.Integer() })))
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send } },
    websocketHandler: {
      handleIn: (message, _state, ws) => ws.push(message),
      terminate: ({ error }) => { errors.push(error.message) }
    }
  })
  for (const message of [{ event: 'a' }, { event: 'b', n: 'x' }, { event: 'c' }, { n: 1 }]) {
    t.equal((await endAfter(t, server.url('/'), JSON.stringify(message))).code, 1011)
  }
  t.strictSame(errors, [
    'a message with the event "a": "n" is required!',
    'a message with the event "b": The value "x" cannot be converted to an integer.',
    'a message with the event "c": no member of the schema has this event',
    'no event, by which the schema tells messages apart'
  ].map((problem) => `Cannot be sent: ${problem}`))
})

void t.test('rejects a schema that violates the meta-schema, with the reason', async (t) => {
  const receive = { type: 'string', minLength: -1 }
  await t.rejects(
    startUntyped(t, { schema: { websocket: { receive } }, websocketHandler: { handleIn () {} } }),
    { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /minLength must be >= 0/ }
  )
})

void t.test("rejects a union with an invalid member under the app's own Ajv", async (t) => {
  const anyOf = ['say', 'shout'].map((event) => ({
    type: 'object',
    required: ['event'],
    properties: { event: { const: event }, text: { type: 'string', minLength: -1 } }
  }))
  const ajv = new Ajv()
  const starting = startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => ajv.compile(schema as object))
    addUntyped(app, {
      '/': { schema: { websocket: { receive: { anyOf } } }, websocketHandler: { handleIn () {} } }
    })
  })
  await t.rejects(starting, { code: 'FST_WEBSOCK_INVALID_SCHEMA', message: /minLength must be/ })
})
