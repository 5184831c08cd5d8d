/*
 * Most messages are copied instead of serialized, and must arrive as if fast-json-stringify had
 * written them. `FUZZ_SEED` and `FUZZ_RUNS` select other and more batches of schemas.
 */
import SerializerSelector from '@fastify/fast-json-stringify-compiler'
import { decode, encode } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import type { BinaryCodec } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { randomFrom, runs } from '../../helpers/random.ts'
import { CAMPAIGN } from '../../helpers/scale.ts'
import { addUntyped, startServer, type App, type ServerOptions } from '../../helpers/server.ts'
import { Generator, SHARED, type Schema } from '../differential/send-schemas.ts'

const { seed, numRuns: BATCHES } = runs(CAMPAIGN ? 40 : 2)
const SCHEMAS_PER_BATCH = 40
const VALUES_PER_SCHEMA = 40

t.setTimeout(Math.max(300_000, BATCHES * 20_000))

const messagePack: BinaryCodec = { opcode: 'binary', encode, decode }
const FORMATS = { JSON: {}, MessagePack: { websocketOptions: { codec: messagePack } } }

/** The serializer numbers the schemas that it merges, and its errors name the root of a bundle. */
const SCHEMA_NAME = /__fjs_\w+|websock-message|\/definitions\/root/g

/** A route that sends the messages. `receive` returns each error in place of its frame. */
function buildRoute (send: object, messages: readonly unknown[], options: object = {}) {
  let next = 0
  let ended = Promise.withResolvers<Error | undefined>()
  const websocketHandler = {
    handleIn (_frame: unknown, _state: unknown, ws: any): unknown {
      while (next < messages.length) if (ws.send([messages[next++]]) === false) return
      return ws.stop()
    },
    terminate: ({ error }: { error?: Error }) => ended.resolve(error)
  }
  async function receive (t: Test, url: string): Promise<unknown[]> {
    const results: unknown[] = []
    // A rejected message closes the connection, so the next one needs another.
    while (results.length < messages.length) {
      ended = Promise.withResolvers()
      const client = await connect(t, url)
      client.send('go')
      const [error] = await Promise.all([ended.promise, client.closed])
      results.push(...client.received)
      if (error) results.push(`rejected: ${error.message.replaceAll(SCHEMA_NAME, '')}`)
      if (results.length !== next) throw new Error('a message was neither sent nor rejected')
    }
    return results
  }
  return { route: { schema: { websocket: { send } }, websocketHandler, ...options }, receive }
}

const createCompiler = (options = {}) =>
  SerializerSelector()({ shared: structuredClone(SHARED) }, options)

function compiles (schema: Schema): boolean {
  try {
    createCompiler()({ schema: structuredClone(schema) } as never)
    return true
  } catch {
    return false
  }
}

for (let batch = 0; batch < BATCHES; batch++) {
  void t.test(`sends what fast-json-stringify does: seed ${seed}, batch ${batch}`, async (t) => {
    const generator = new Generator(randomFrom(seed + batch))
    const schemas = Array.from({ length: SCHEMAS_PER_BATCH }, () => generator.rootSchema())
    const cases = schemas.filter(compiles).flatMap((schema) => {
      const values =
        Array.from({ length: VALUES_PER_SCHEMA }, (_, i) => generator.value(schema, i % 2 * 8))
      return Object.values(FORMATS).map((format) => ({
        schema,
        actual: buildRoute(structuredClone(schema), values, format),
        // A route with its own compiler copies nothing.
        expected: buildRoute(structuredClone(schema), values, {
          ...format, serializerCompiler: createCompiler()
        })
      }))
    })
    const { url } = await startServer(t, (app) => {
      app.addSchema(structuredClone(SHARED))
      for (const [i, { actual, expected }] of cases.entries()) {
        addUntyped(app, { [`/actual/${i}`]: actual.route, [`/expected/${i}`]: expected.route })
      }
    }, { level: 'silent' })
    // Ajv warns of loose schemas when the serializer first validates with them.
    t.capture(console, 'warn')
    let savedReads = 0
    for (const [i, { schema, actual, expected }] of cases.entries()) {
      generator.reads = 0
      const frames = await expected.receive(t, url(`/expected/${i}`))
      savedReads += generator.reads
      generator.reads = 0
      t.strictSame(await actual.receive(t, url(`/actual/${i}`)), frames, JSON.stringify(schema))
      savedReads -= generator.reads
    }
    t.not(savedReads, 0, 'the two routes take different paths')
  })
}

interface Setup extends ServerOptions {
  readonly route?: object
  readonly prepare?: (app: App) => unknown
}

async function sendAll (t: Test, schema: object, messages: unknown[], setup: Setup = {}) {
  const { route, receive } = buildRoute(schema, messages, setup.route)
  const { url } = await startServer(t, (app) => {
    setup.prepare?.(app)
    addUntyped(app, { '/': route })
  }, setup)
  return await receive(t, url('/'))
}

/** A message whose `value` counts its reads. The copy needs one, and the serializer's path two. */
function counting (value: unknown) {
  const message = {
    reads: 0,
    get value () {
      message.reads++
      return value
    }
  }
  return message
}

class Row {
  id = 1
  hash = 'secret'
}

const Id = Type.Object({ id: Type.Integer() })
const nullable = (schema: object): object => ({ anyOf: [schema, { type: 'null' }] })
const DateTime = Type.String({ format: 'date-time' })
const EPOCH = '1970-01-01T00:00:00.000Z'

const COPIED: Record<string, [schema: object, given: unknown, sent: unknown]> = {
  'extra columns': [Id, { hash: 'secret', id: 1 }, { id: 1 }],
  'an instance': [Id, new Row(), { id: 1 }],
  'a row without a prototype': [Id, Object.assign(Object.create(null), new Row()), { id: 1 }],
  'nullable dates': [
    Type.Array(nullable(DateTime)), [new Date(0), null, EPOCH], [EPOCH, null, EPOCH]
  ],
  'a nullable row': [Type.Array(nullable(Id)), [new Row(), null], [{ id: 1 }, null]],
  'a record': [Type.Record(Type.String(), Id), { ann: new Row() }, { ann: { id: 1 } }],
  'a tuple': [Type.Tuple([Type.Number(), Id]), [0.5, { ...new Row() }], [0.5, { id: 1 }]],
  'a default, and an absent field': [
    Type.Partial(Type.Object({ tags: Type.Array(Id, { default: [] }), note: Type.String() })),
    {},
    { tags: [] }
  ],
  'a JSON column': [Type.Unknown(), { any: [1, null] }, { any: [1, null] }]
}

for (const [format, route] of Object.entries(FORMATS)) {
  void t.test(`${format}: reads the rows of a database only once`, async (t) => {
    for (const [name, [schema, given, sent]] of Object.entries(COPIED)) {
      const message = counting(given)
      const [frame] = await sendAll(t, Type.Object({ value: schema }), [message], { route })
      const received = typeof frame === 'string' ? JSON.parse(frame) : decode(frame as Buffer)
      t.strictSame([received, message.reads], [{ value: sent }, 1], name)
    }
  })
}

void t.test('copies again some time after a long message has needed coercion', async (t) => {
  const long = 'x'.repeat(3000)
  const messages = [[long, 1], ...new Array(16).fill([long])].map(counting)
  const frames = await sendAll(t, Type.Object({ value: Type.Array(Type.String()) }), messages)
  t.strictSame(frames.slice(0, 2), [`{"value":["${long}","1"]}`, `{"value":["${long}"]}`])
  t.strictSame(messages.map(({ reads }) => reads), [3, ...new Array(15).fill(2), 1])
})

void t.test('a long message that has needed coercion makes no later one fail', async (t) => {
  // Ajv rejects this pattern, so the serializer fails for every message with an address.
  const zip = Type.Optional(Type.String({ pattern: '^\\d{3}\\-\\d{4}$' }))
  const address = nullable(Type.Object({ city: Type.String(), zip }))
  const schema = Type.Partial(Type.Object({ address, totals: Type.Array(Type.Number()) }))
  const valid = { address: { city: 'Kyoto' } }
  const invalid = { totals: ['many'] }
  const long = { totals: new Array(500).fill('12.50') }
  const frames = await sendAll(t, schema, [valid, invalid, long, invalid, valid], {
    level: 'silent'
  })
  const expected = [
    JSON.stringify(valid),
    'rejected: Cannot be sent: The value "many" cannot be converted to a number.'
  ]
  t.strictSame(frames.slice(0, 2), expected)
  t.strictSame(frames.slice(3).reverse(), expected)
})

void t.test('does not take an object for the constant of a union', async (t) => {
  const schema = Type.Object({ value: { anyOf: [{ const: null }, Id] }, n: Type.Integer() })
  const value = { id: 1, save () {} }
  const frames = await sendAll(t, schema, [{ value, n: 1 }, { value, n: 1.5 }])
  t.strictSame(frames, new Array(2).fill('{"value":{"id":1},"n":1}'))
})

void t.test('a codec that converts in place sees a shared object as separate ones', async (t) => {
  const codec: BinaryCodec = {
    ...messagePack,
    encode (message: any) {
      for (const item of message.items) item.price *= 100
      return encode(message)
    }
  }
  const item = { price: 1 }
  const [frame] = await sendAll(t, Type.Object({ items: Type.Unknown() }), [
    { items: [item, item] }
  ], { route: { websocketOptions: { codec } } })
  t.strictSame(decode(frame as Buffer), { items: [{ price: 100 }, { price: 100 }] })
  t.strictSame(item, { price: 1 })
})

void t.test('a codec gets no declared field that is not enumerable', async (t) => {
  const User = Type.Object({ id: Type.Integer(), hash: Type.Optional(Type.String()) })
  const user = Object.defineProperty({ id: 1 }, 'hash', { value: 'secret' })
  const [frame] = await sendAll(t, Type.Array(User), [[user]], { route: FORMATS.MessagePack })
  t.strictSame(decode(frame as Buffer), [{ id: 1 }])
})

void t.test('ignores a change to the schema after startup, as the serializer does', async (t) => {
  const schema = Type.Partial(Type.Object({ id: Type.Integer(), note: Type.String() }))
  const { route, receive } = buildRoute(schema, [{ id: 1, note: 'sent', hash: 'secret' }])
  const { url } = await startServer(t, (app) => addUntyped(app, { '/': route }))
  Reflect.deleteProperty(schema.properties, 'note')
  Object.assign(schema.properties, { hash: Type.String() })
  t.strictSame(await receive(t, url('/')), ['{"id":1,"note":"sent"}'])
})

void t.test('leaves every message to a serializer that the app has chosen', async (t) => {
  const options = { largeArrayMechanism: 'json-stringify', largeArraySize: 1 } as const
  const setups: Record<string, Setup> = {
    serializerOpts: { fastify: { serializerOpts: options } },
    "Fastify's compiler on the route": { route: { serializerCompiler: createCompiler(options) } },
    "Fastify's compiler on the app": {
      prepare: (app) => app.setSerializerCompiler(createCompiler(options) as never)
    },
    "Fastify's compiler from a schemaController": {
      fastify: {
        schemaController: { compilersFactory: { buildSerializer: () => createCompiler(options) } }
      } as never,
      prepare: (app) => app.get('/http', { schema: { response: { 200: Id } } }, () => ({ id: 1 }))
    },
    'another compiler': { prepare: (app) => app.setSerializerCompiler(() => JSON.stringify) }
  }
  for (const [name, setup] of Object.entries(setups)) {
    const frames = await sendAll(t, Type.Array(Id), [[{ id: 1, more: 2 }]], setup)
    t.strictSame(frames, ['[{"id":1,"more":2}]'], name)
  }
})

void t.test("still copies beside an HTTP route that has created Fastify's compiler", async (t) => {
  const message = counting(1)
  await sendAll(t, Type.Object({ value: Type.Integer() }), [message], {
    prepare: (app) => app.get('/http', { schema: { response: { 200: Id } } }, () => ({ id: 1 }))
  })
  t.equal(message.reads, 1)
})

for (const [format, route] of Object.entries(FORMATS)) {
  const sendOne = async (t: Test, schema: object, value: unknown): Promise<unknown> => {
    const prepare = (app: App): unknown => app.addSchema(structuredClone(SHARED))
    const send = { type: 'object', properties: { value: schema } }
    const [frame] = await sendAll(t, send, [{ value }], { route, prepare })
    if (typeof frame !== 'string') return (decode(frame as Buffer) as { value: unknown }).value
    return frame.startsWith('rejected') ? frame : JSON.parse(frame).value
  }

  void t.test(`${format}: sends null for a constrained container with a reference`, async (t) => {
    const list = { type: ['array', 'null'], maxItems: 5, items: { $ref: 'shared#' } }
    const owner = { type: 'object', nullable: true, example: {}, properties: { list } }
    t.strictSame(await sendOne(t, nullable(owner), null), null)
    t.strictSame(await sendOne(t, nullable(Type.Object({ list })), { list: null }), { list: null })
  })

  void t.test(`${format}: strips by the keywords that a schema inherits`, async (t) => {
    const described = Object.assign(Object.create(Id), { description: 'An id' })
    t.strictSame(await sendOne(t, described, { ...new Row() }), { id: 1 })
    const withoutPrototype = Object.assign(Object.create(null), Id)
    t.strictSame(await sendOne(t, Object.create(withoutPrototype), { ...new Row() }), { id: 1 })
  })

  void t.test(`${format}: selects no record that the serializer finds invalid`, async (t) => {
    const Hash = Type.Object({ hash: Type.String() })
    const ids = { type: 'object', additionalProperties: Id }
    const hashes = { type: 'object', additionalProperties: Hash }
    const inheriting = Object.assign(Object.create({ bob: { id: 2 } }), { ann: new Row() })
    t.strictSame(await sendOne(t, { anyOf: [hashes, ids] }, inheriting), { ann: { id: 1 } })

    // To a validator, this key has one character.
    const pairs = { ...hashes, patternProperties: { '^..$': Hash }, additionalProperties: false }
    const sent = await sendOne(t, { anyOf: [pairs, ids] }, { '😀': new Row() })
    t.strictSame(sent, { '😀': { id: 1 } })
  })
}
