import {
  Type, TypeBoxValidatorCompiler, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { Ajv } from 'ajv'
import type { FastifyInstance } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Value } from 'typebox/value'
import { z } from 'zod'
import { connect } from '../helpers/client.ts'
import { echo, startServer, type App } from '../helpers/server.ts'

const typebox = Type.Union([
  Type.Object({ event: Type.Literal('say'), text: Type.String() }),
  Type.Object({ event: Type.Literal('count'), n: Type.Integer({ default: 1 }) })
])
const plain = JSON.parse(JSON.stringify(typebox)) as object
const zod = z.discriminatedUnion('event', [
  z.object({ event: z.literal('say'), text: z.string() }),
  z.object({ event: z.literal('count'), n: z.int() })
])

const websocketHandler = {
  handleIn: (message: object, _state: unknown, ws: any) => ws.push({ ...message, secret: 1 }),
  handleInvalid: ({ kind }: { kind: string }, _state: unknown, ws: any) =>
    ws.push({ event: 'say', text: kind })
}

/** Declares a route in the schema language of a provider. */
function declare (app: App | FastifyInstance, schema: unknown, more: object = {}): void {
  const websocket = { receive: schema, send: schema }
  ;(app as FastifyInstance).get('/', { ...more, schema: { websocket }, websocketHandler } as never)
}

/**
 * With every provider, received messages are validated without coercion or defaults, and sent ones
 * are stripped.
 */
async function checkProvider (t: Test, url: string): Promise<void> {
  const client = await connect(t, url)
  for (const message of [
    { event: 'say', text: 'a', more: 1 }, { event: 'count', n: 2 }, { event: 'count', n: '2' },
    { event: 'count' }, { event: 'say', text: 1 }, { event: 'x' }
  ]) client.send(message)
  t.strictSame(await client.nextJson(), { event: 'say', text: 'a' }, 'it is stripped when sent')
  t.strictSame(await client.nextJson(), { event: 'count', n: 2 })
  for (const what of [
    '"2" is not an integer', 'a default is not set', '1 is not a string',
    'an unknown event does not match'
  ]) t.strictSame(await client.nextJson(), { event: 'say', text: 'mismatch' }, what)
}

const withoutChanges = { coerceTypes: false, useDefaults: false, removeAdditional: false } as const
const ajv = new Ajv(withoutChanges)
const useZod = (app: App): void => {
  app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
}

const providers: Record<string, (app: App) => unknown> = {
  TypeBox: (app) => declare(app.withTypeProvider<TypeBoxTypeProvider>(), typebox),
  'no provider': (app) => declare(app, plain),
  'TypeBoxValidatorCompiler of the instance': (app) => {
    declare(app, typebox)
    app.setValidatorCompiler(TypeBoxValidatorCompiler as never)
  },
  'TypeBoxValidatorCompiler of the route': (app) =>
    declare(app, typebox, { validatorCompiler: TypeBoxValidatorCompiler }),
  'zod set before the route': (app) => { useZod(app); declare(app, zod) },
  'zod set after the route': (app) => { declare(app, zod); useZod(app) },
  'zod in a child context': async (app) => {
    await app.register(async (child) => { useZod(child as App); declare(child as App, zod) })
    const websocketHandler = { handleIn () {} }
    app.get('/typebox', { schema: { websocket: { receive: typebox } }, websocketHandler })
  },
  'zod in the parent context': (app) => {
    useZod(app)
    return app.register(async (child) => declare(child as App, zod))
  },
  'schemas that are functions, besides JSON Schema': (app) => {
    app.setValidatorCompiler((route) => typeof route.schema === 'function'
      ? validatorCompiler({ ...route, schema: (route.schema as () => never)() })
      : new Ajv({ coerceTypes: true }).compile(route.schema as object))
    app.setSerializerCompiler((route) =>
      serializerCompiler({ ...route, schema: (route.schema as () => never)() }))
    declare(app, () => zod)
  },
  'zod at the route': (app) => declare(app, zod, { validatorCompiler, serializerCompiler }),
  "an Ajv of the user's": (app) => {
    app.setValidatorCompiler(({ schema }) => ajv.compile(schema as object))
    declare(app, plain)
  },
  'an Ajv that coerces': (app) => {
    const coercing = new Ajv({ coerceTypes: true, useDefaults: true })
    app.setValidatorCompiler(({ schema }) => coercing.compile(schema as object))
    declare(app, plain)
  },
  "an Ajv for each part, as in Fastify's docs": (app) => {
    const other = new Ajv({ coerceTypes: true })
    const parts: Record<string, Ajv | undefined> =
      { body: new Ajv(withoutChanges), querystring: other, params: other, headers: other }
    app.setValidatorCompiler(({ schema, httpPart }) => {
      const part = parts[httpPart ?? '']
      if (part === undefined) throw new Error(`Missing compiler for ${String(httpPart)}`)
      return part.compile(schema as object)
    })
    declare(app, plain)
  },
  'the customOptions of Fastify': (app) => declare(app, plain)
}

for (const [name, routes] of Object.entries(providers)) {
  void t.test(`messages are validated and stripped with ${name}`, async (t) => {
    const ajv = { customOptions: { ...withoutChanges, allErrors: true } }
    const fastify = name.includes('customOptions') ? { ajv } : {}
    const server = await startServer(t, async (app) => { await routes(app) }, { fastify })
    await checkProvider(t, server.url('/'))
    t.equal(server.logs.length, 0)
  })
}

// The HTTP schemas of a WebSocket route, under a validator compiler for another library.

const Room = Type.Object({ room: Type.String() })

for (const part of ['params', 'querystring', 'headers']) {
  void t.test(`a JSON Schema in ${part} fails the startup under zod's compiler`, async (t) => {
    const starting = startServer(t, (app) => {
      app.setValidatorCompiler(validatorCompiler)
      app.get('/:room', { schema: { [part]: Room }, websocketHandler: echo })
    })
    await t.rejects(starting, {
      code: 'FST_WEBSOCK_INVALID_SCHEMA',
      message: new RegExp(`GET:/:room: \`schema\\.${part}\`.*set the compiler only where`)
    })
  })
}

void t.test('the app starts if that compiler is set only in a plugin', async (t) => {
  const { url } = await startServer(t, async (app) => {
    await app.register(async (child) => { child.setValidatorCompiler(validatorCompiler) })
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})

void t.test('the app starts if its compiler uses zod only for bodies', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler((route) =>
      route.httpPart === 'body' ? validatorCompiler(route as never) : () => true)
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})

void t.test('the app starts if its validator throws one error for all invalid data', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.setValidatorCompiler(({ schema }) => (data) => ({ value: Value.Parse(schema, data) }))
    app.get('/:room', { schema: { params: Room }, websocketHandler: echo })
  })
  t.equal(await (await connect(t, url('/lobby'))).ask('hello'), 'hello')
})
