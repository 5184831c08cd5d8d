import t from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { z } from 'zod'
import { typed } from '../../src/index.ts'
import { serve, type Compiler, type Library } from '../helpers/procedures/libraries.ts'
import { procedure } from '../helpers/procedures/server.ts'

const echo = (input: unknown): unknown => input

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
