import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { outcomeOf, serve, warningsOf, type Compiler, type Library } from './libraries.ts'
import { procedure } from './server.ts'

const echo = (input: unknown): unknown => input
const file = new File(['abc'], 'ann.png')

void t.test('a root schema that yields undefined replaces the input', async (t) => {
  const handler = (input: unknown): string => typeof input
  const schemas = {
    zod: z.object({ limit: z.number().max(100) }).optional().catch(undefined),
    valibot: v.fallback(v.optional(v.object({ limit: v.literal(1) })), undefined)
  }
  for (const [library, input] of Object.entries(schemas)) {
    const app = await serve(t, library as Library, { list: procedure.query({ input, handler }) })
    t.equal(await app.api.list({ limit: 1e9 }), 'undefined', library)
    t.equal(await app.caller.list({ limit: 1e9 }), 'undefined', library)
  }
})

void t.test('the result of a validator without `value` leaves the input unchanged', async (t) => {
  const compiler: Compiler = ({ schema }) => (data) => ({ error: schema.validate(data) })
  const { api } = await serve(t, compiler, {
    get: procedure.query({ input: { validate: () => undefined }, handler: echo })
  })
  t.strictSame(await api.get({ id: 'a', more: 1 }), { id: 'a', more: 1 })
})

const PROFILES: Record<Library, object> = {
  typebox: Type.Union([
    Type.Object({
      kind: Type.Literal('full'),
      avatar: Type.Optional(Type.Any()),
      posts: Type.Optional(Type.Array(Type.Object({ images: Type.Array(Type.Any()) }))),
      picked: Type.Optional(Type.Object({ path: Type.String() }))
    }),
    Type.Object({ kind: Type.Literal('name') })
  ]),
  zod: z.discriminatedUnion('kind', [
    z.object({
      kind: z.literal('full'),
      avatar: z.file().optional(),
      posts: z.array(z.lazy(() => z.object({ images: z.any() }))).optional(),
      picked: z.object({ path: z.string() }).optional()
    }),
    z.looseObject({ kind: z.literal('name') })
  ]).transform((profile) => profile),
  valibot: v.variant('kind', [
    v.object({
      kind: v.literal('full'),
      avatar: v.optional(v.any()),
      posts: v.optional(v.array(v.object({ images: v.array(v.unknown()) }))),
      picked: v.optional(v.object({ path: v.string() }))
    }),
    v.object({ kind: v.literal('name') })
  ])
}

for (const [library, input] of Object.entries(PROFILES)) {
  void t.test(`${library}: a file is rejected only where the schema declares it`, async (t) => {
    const { api, caller, logs } = await serve(t, library as Library, {
      save: procedure.mutation({ input, handler: () => 'saved' })
    })
    const rejected: Array<[input: unknown, path: string[]]> = [
      [new FormData(), []],
      [{ kind: 'full', avatar: file }, ['avatar']],
      [{ kind: 'full', posts: [{ images: [new Blob([])] }] }, ['posts', '0', 'images', '0']]
    ]
    const picked = Object.assign(new File([], 'a.png'), { path: 'photos/a.png' })
    for (const { save } of [api, caller]) {
      for (const [given, path] of rejected) {
        const error = await outcomeOf(save(given))
        t.match(error, { statusCode: 400, message: /upload files to an HTTP route/ })
        t.strictSame(error.issues[0].path, path)
      }
      t.equal(await save({ kind: 'name', avatar: file }), 'saved')
      t.equal(await save({ kind: 'full', constructor: { name: file } }), 'saved')
      t.equal(await save({ kind: 'full', picked }), 'saved')
    }
    t.strictSame(warningsOf(logs), ['save input/avatar'])
  })
}

void t.test('a form is accepted by a procedure that validates nothing', async (t) => {
  const { api, logs } = await serve(t, 'zod', {
    logout: procedure.mutation({ handler: () => 'done' }),
    unchecked: procedure.mutation({ input: typed(), handler: () => 'done' })
  })
  t.equal(await api.logout(new FormData()), 'done')
  t.equal(await api.unchecked(new FormData()), 'done')
  t.strictSame(warningsOf(logs), ['unchecked input'])
})

void t.test('a file is rejected with a codec that loses it', async (t) => {
  const codec = { opcode: 'binary', encode: (message: unknown) => encode(message), decode }
  const { api } = await serve(t, 'zod', {
    save: procedure.mutation({ input: z.object({ avatar: z.any() }), handler: echo })
  }, { options: { codec }, clientOptions: { codec } })
  await t.rejects(api.save({ avatar: file }), { message: /^input\/avatar is a File/ })
})

void t.test('a form that a codec has turned into its fields is accepted', async (t) => {
  const toFields = (_name: string, value: unknown): unknown =>
    value instanceof FormData ? Object.fromEntries(value) : value
  const codec = {
    opcode: 'text',
    encode: (message: unknown) => JSON.stringify(message, toFields),
    decode: (text: string): unknown => JSON.parse(text)
  }
  const { api } = await serve(t, 'zod', {
    save: procedure.mutation({ input: z.record(z.string(), z.string()), handler: echo })
  }, { options: { codec }, clientOptions: { codec } })
  const form = new FormData()
  form.set('name', 'Ann')
  t.strictSame(await api.save(form), { name: 'Ann' })
})

void t.test('marks of files that lead nowhere are ignored', async (t) => {
  const input = z.object({ name: z.string(), tags: z.array(z.any()) })
  const app = await serve(t, 'zod', { save: procedure.mutation({ input, handler: echo }) })
  const peer = await app.connectPeer()
  const given = { name: 'a', tags: [null] }
  const marks = [
    1, null, 'input', [], { ref: 1 }, { input: true },
    { input: { name: 1, tags: { 0: 1, length: 1, 7: 1 }, constructor: { name: 1 } } }
  ]
  for (const $files of marks) {
    peer.send({ $call: 'save', ref: 1, input: given, $files })
    t.strictSame(await peer.next(), { $reply: 1, result: given })
  }
  t.strictSame(app.logs, [])
})

void t.test('a client and a caller reject a Map in an input with JSON Schema', async (t) => {
  const { api, caller } = await serve(t, 'typebox', {
    save: procedure.mutation({ input: Type.Object({}), handler: () => t.fail('it has run') })
  })
  for (const { save } of [api, caller]) {
    await t.rejects(save({ tags: new Map() }), { message: /the Map at input\/tags/ })
  }
})

const NOON = '2030-01-31T12:00:00.000Z'
const CLEAR_DATES: Record<string, string> = {
  [NOON]: NOON,
  '2028-02-29T00:00:00Z': '2028-02-29T00:00:00.000Z',
  '2030-01-31': '2030-01-31T00:00:00.000Z',
  '2030-01': '2030-01-01T00:00:00.000Z',
  '2030-01-31T24:00:00Z': '2030-02-01T00:00:00.000Z',
  '2030-02-01T01:00+13:00': NOON,
  '2030-01-31T14:00:00+0200': NOON,
  '2030-01-31t12:00:00.000123z': NOON,
  '2030-01-31 12:00:00+00': NOON,
  '2030-01-31 12:00:00 +0000 UTC': NOON,
  '2030-01-31 20:00:00 +0800 CST': NOON,
  '2030-01-31 20:00:00 +0800 CST CST': NOON,
  '2030-01-31 20:00:00.000000001+08:00 CST': NOON,
  '2030-01-31 13:00:00 +0100 UTC': NOON,
  '2030-01-31 20:00:00 CST +0800': NOON,
  'Thu Jan 31 2030 20:00:00 GMT+0800 CST': NOON,
  'Thu Jan 31 20:00:00 +0800 CST 2030': NOON,
  'Thu Jan 31 20:00:00 2030 +0800 CST': NOON,
  'January 31, 2030 8:00 PM +0800 PST': NOON,
  '07:00 31-Jan-2030 EST': NOON,
  '2030/01/31 12:00 UTC': NOON,
  '2030-02T12:00Z': '2030-02-01T12:00:00.000Z',
  '2030T13:00+01:00': '2030-01-01T12:00:00.000Z',
  '01/31/2030 12:00 GMT': NOON,
  'Thu, 31 Jan 2030 12:00:00 GMT': NOON,
  'Thu Jan 31 2030 13:00:00 GMT+0100 (Central European Standard Time)': NOON,
  'January 31, 2030 7:00 AM EST': NOON,
  '0001-01-01T00:00:00Z': '0001-01-01T00:00:00.000Z',
  '+275760-09-13T00:00:00.000Z': '+275760-09-13T00:00:00.000Z',
  '-000001-12-31T00:00:00.000Z': '-000001-12-31T00:00:00.000Z'
}
const UNCLEAR_DATES = [
  '2030-02-30T00:00:00.000Z', '2030-02-29', '2030-04-31T00:00:00+02:00', '30 Feb 2030 00:00 GMT',
  '2030-13-01', '2030-01-31T12:00:00', '2030-01-31 12:00', '2030-1-2', '01/02/2030',
  '01/02/2030 12:00 UTC', 'Jan 31 2030', '31 Jan 30 12:00 GMT', '0030-01-31 12:00:00Z',
  'Jan 31 2030 12:00 (UTC)', '1', 'room 7', 'soon', ''
]

void t.test('a marked date must exist, and mean the same on every server', async (t) => {
  const app = await serve(t, 'zod', { echo: procedure.query({ input: typed(), handler: echo }) })
  const peer = await app.connectPeer()
  const send = (at: unknown): Promise<any> => {
    peer.send({ $call: 'echo', ref: 1, input: { at }, $dates: { input: { at: 1 } } })
    return peer.next()
  }
  for (const [text, at] of Object.entries(CLEAR_DATES)) {
    const revived = { $reply: 1, result: { at }, $dates: { result: { at: 1 } } }
    t.strictSame(await send(text), revived, text)
  }
  for (const text of UNCLEAR_DATES) {
    t.match((await send(text)).error, { statusCode: 400, issues: [{ path: ['at'] }] }, text)
  }
  t.strictSame((await send(null)).result, { at: null })
})
