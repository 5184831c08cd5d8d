import t from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { z } from 'zod'
import type { App } from '../helpers/server.ts'
import { describe, diagnose } from './documents.ts'
import type { AsyncApiDocument, AsyncApiOptions } from '../../src/asyncapi/index.ts'

const contentType = 'application/json'
const JSON_CODEC = { opcode: 'text', contentType, decode: JSON.parse, encode: JSON.stringify }
const websocketHandler = { handleIn () {} }

/** A route whose schemas are not compiled. */
const UNCHECKED = { route: { validatorCompiler: () => () => true } }

/**
 * Returns the document of a route with this `receive` schema, and the payload of its first message.
 * With `valid`, AsyncAPI's parser must accept the document.
 */
async function payloadOf (t: any, receive: unknown, { route = {}, prepare, options, valid }: {
  valid?: boolean, route?: object, prepare?: (app: App) => void, options?: AsyncApiOptions
} = {}): Promise<{ payload: any, schemas: any, document: AsyncApiDocument }> {
  const { document } = await describe(t, (app) => {
    prepare?.(app)
    app.get('/', { ...route, schema: { websocket: { receive } }, websocketHandler } as never)
  }, options)
  if (valid) t.strictSame(await diagnose(document), [], 'the parser reports no diagnostic')
  const [message] = Object.values(document.channels['root']!.messages)
  return { payload: message?.payload, schemas: document.components.schemas, document }
}

void t.test('the schema `true` becomes a message with any content', async (t) => {
  const { payload } = await payloadOf(t, true, { valid: true })
  t.strictSame(payload, {})
})

void t.test('every kind of recursive schema becomes a component', async (t) => {
  const kids = (ref: string): object => ({
    type: 'object', properties: { kids: { type: 'array', items: { $ref: ref } } }
  })
  const definitions = { Node: kids('#/definitions/Node') }
  for (const [name, schema] of [
    ['TypeBox', Type.Cyclic({ Node: Type.Object({ kids: Type.Array(Type.Ref('Node')) }) }, 'Node')],
    ['#', { title: 'Node', ...kids('#') }],
    ['definitions', { $ref: '#/definitions/Node', definitions }],
    ['an id', { $id: 'Node', ...kids('Node#') }],
    ['an id that is a URL', { $id: 'https://example.com/schemas/Node', ...kids('#') }]
  ] as const) {
    const { payload, schemas } = await payloadOf(t, schema, { valid: true, ...UNCHECKED })
    t.strictSame(payload, { $ref: '#/components/schemas/Node' }, name)
    t.strictSame(schemas.Node.properties.kids.items, { $ref: '#/components/schemas/Node' }, name)
    t.strictSame(Object.keys(schemas), ['Node'], name)
  }
})

const shared = {
  $id: 'shared',
  definitions: { text: { type: 'string', minLength: 1 } },
  type: 'object',
  properties: { text: { $ref: '#/definitions/text' } }
}

void t.test('each distinct shared schema becomes one component', async (t) => {
  const { document } = await describe(t, async (app) => {
    app.addSchema(shared)
    for (const url of ['/a', '/b']) {
      await app.register(async (child) => {
        child.addSchema({ $id: 'own', type: url === '/a' ? 'string' : 'number' })
        child.get(url, {
          schema: {
            params: { $ref: 'shared#' },
            querystring: { $ref: 'shared#' },
            websocket: {
              receive: {
                type: 'object',
                properties: {
                  shared: { $ref: 'shared#' },
                  text: { $ref: 'shared#/definitions/text' },
                  own: { $ref: 'own' }
                }
              }
            }
          },
          websocketHandler
        })
      })
    }
  })
  t.strictSame(await diagnose(document), [])
  const names = Object.keys(document.components.schemas).sort()
  t.strictSame(names, ['own', 'own-2', 'shared', 'text'], '`own` differs between the contexts')
  const { query } = document.channels['a']!.bindings.ws
  const text = { $ref: '#/components/schemas/text' }
  t.match(query, { type: 'object', properties: { text } }, 'the binding inlines the properties')
})

void t.test('refResolver names the components', async (t) => {
  const named = await payloadOf(t, { $ref: 'shared#' }, {
    prepare: (app) => app.addSchema(shared),
    options: {
      refResolver: {
        buildLocalReference: ({ $id }, _base, _fragment, i) => `${String($id ?? 'part')}/${i}`
      }
    }
  })
  t.strictSame(Object.keys(named.schemas), ['shared-0', 'part-1'])
})

void t.test('names the members of a union by their discriminator or title', async (t) => {
  const of = (event: object) => ({ type: 'object', properties: { event }, required: ['event'] })
  const tuple = (...items: object[]) =>
    ({ type: 'array', items, additionalItems: false, minItems: items.length })
  const [call, boot, beat] = [{ const: 2 }, { const: 'Boot' }, { const: 'Beat' }]
  const [a, b, c] = [of({ const: 'a' }), of({ const: 'b' }), of({ const: 'c' })]
  for (const [receive, names] of [
    [{ anyOf: [of({ const: 'a/b' }), of({ enum: ['c', 'd'] })] }, ['a/b', 'c', 'd']],
    [{ anyOf: [of({ const: 0 }), of({ const: 1 })] }, ['0', '1']],
    [{ anyOf: [of(a), of({ anyOf: [b, c] })] }, ['a', 'b', 'c']],
    [
      { anyOf: [tuple(call, boot), tuple(call, beat), tuple(call)] }, ['Boot', 'Beat', 'message 3']
    ],
    [{ oneOf: [{ $ref: 'A#' }, b] }, ['a', 'b']],
    [{ anyOf: [{ anyOf: [a, b] }, c] }, ['a', 'b', 'c']],
    [
      { anyOf: [a, b, { type: 'object', title: 'Odd' }, { type: 'string' }] },
      ['a', 'b', 'Odd', 'message 4']
    ],
    [{ anyOf: [{ allOf: [a, { type: 'object' }] }, b] }, ['a', 'b']],
    [{ type: 'array', items: { type: 'string' } }, ['message']],
    [Type.Never(), []]
  ] as const) {
    const prepare = (app: App): void => { app.addSchema({ $id: 'A', ...a }) }
    const { document } = await payloadOf(t, receive, { valid: true, prepare })
    const messages = Object.values(document.channels['root']!.messages)
    t.strictSame(messages.slice(0, -2).map(({ name }) => name), names)
  }
})

void t.test('translates keywords that draft 07 does not have', async (t) => {
  const [string, number] = [{ type: 'string' }, { type: 'number' }]
  const ids = { schema: string, $id: number }
  const bigint = { a: true, b: false, n: { type: 'bigint' } }
  const cases: Array<[schema: object, payload: object]> = [
    [{ type: 'string', nullable: true }, { type: ['string', 'null'] }],
    [
      { type: 'array', prefixItems: [string], items: false },
      { type: 'array', items: [string], additionalItems: false }
    ],
    [{ dependentRequired: { a: ['b'] } }, { dependencies: { a: ['b'] } }],
    [{ properties: bigint }, { properties: { ...bigint, n: { 'x-type': 'bigint' } } }],
    [{ ...string, example: 'a', $comment: 'no', errorMessage: {} }, { ...string, examples: ['a'] }],
    [
      { $ref: '#/$defs/a', description: 'b', $defs: { a: string } },
      { allOf: [{ $ref: '#/components/schemas/a' }], description: 'b' }
    ],
    [{ $ref: '#/$defs/any', $defs: { any: true } }, { $ref: '#/components/schemas/any' }],
    [{ type: 'object', properties: ids, schema: 1 }, { type: 'object', properties: ids }],
    [{ type: 'object', discriminator: { propertyName: 'a' } }, { type: 'object' }],
    [{ const: 1n, default: undefined }, { const: 1 }]
  ]
  const { document } = await describe(t, (app) => {
    for (const [i, [receive]] of cases.entries()) {
      const schema = { websocket: { receive } }
      app.get(`/${i}`, { ...UNCHECKED.route, schema, websocketHandler } as never)
    }
  })
  t.strictSame(await diagnose(document), [])
  cases.forEach(([schema, payload], i) => {
    const [message] = Object.values(document.channels[String(i)]!.messages)
    t.strictSame(message?.payload, payload, Object.keys(schema).join())
  })
})

void t.test('describes the wire side of zod schemas that have transforms', async (t) => {
  const receive = z.discriminatedUnion('event', [
    z.object({
      event: z.literal('at'),
      date: z.string().transform((text) => new Date(text)),
      n: z.number().default(1)
    }).meta({ title: 'At' }),
    z.object({ event: z.literal('big'), n: z.bigint().optional() })
  ])
  const tree = z.object({ name: z.string().nullable(), get kids () { return z.array(tree) } })
  const coded = z.object({
    event: z.literal('n'),
    n: z.codec(z.string(), z.number(), { decode: Number, encode: String })
  })
  const { document } = await describe(t, (app) => {
    app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
    const schema = {
      querystring: z.object({ since: z.coerce.number().optional() }),
      websocket: { receive, send: coded }
    }
    app.get('/zod', { schema, websocketHandler } as never)
    const recursive = { websocket: { receive: z.union([tree, z.array(tree)]) } }
    app.get('/tree', { schema: recursive, websocketHandler } as never)
    const websocketOptions = { codec: JSON_CODEC }
    app.get('/codec', { schema, websocketOptions, websocketHandler } as never)
  })
  t.strictSame(await diagnose(document), [])
  const { messages } = document.channels['zod']!
  const payload = { properties: { date: { type: 'string' } }, required: ['event', 'date'] }
  t.match(messages['receive.at'], { name: 'at', title: 'At', payload })
  const typeOf = (channel: string): any => document.channels[channel]!.messages['send.n']?.payload
  t.match(typeOf('zod'), { properties: { n: { type: 'string' } } })
  t.match(typeOf('codec'), { properties: { n: { type: 'string' } } }, 'as with JSON')
})

/** A schema of an unknown library. */
class Odd {}

void t.test('rejects a schema that cannot be converted to JSON Schema', async (t) => {
  for (const schema of [new Odd(), Odd]) {
    await t.rejects(payloadOf(t, schema, UNCHECKED), {
      code: 'FST_WEBSOCK_UNDESCRIBABLE', message: /transform/
    })
  }
})

void t.test('transform can convert such a schema', async (t) => {
  const { payload } = await payloadOf(t, new Odd(), {
    ...UNCHECKED,
    options: {
      transform: ({ schema, url }) => ({
        schema: { ...schema, websocket: { receive: { type: 'string' } } }, url
      })
    }
  })
  t.strictSame(payload, { type: 'string' })
})
