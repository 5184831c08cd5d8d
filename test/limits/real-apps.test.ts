// The limits leave room for what ordinary apps do.
import { once } from 'node:events'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { typed } from '../../src/index.ts'
import { procedure, start } from '../helpers/procedures/server.ts'
import { startUntyped } from '../helpers/server.ts'

const query = (input: object): object => procedure.query({ input, handler: () => 'valid' })

void t.test('injectWS gets its replies and its close frame after slow messages', async (t) => {
  let now = Math.ceil(performance.now())
  performance.now = () => now
  t.teardown(() => { Reflect.deleteProperty(performance, 'now') })
  const { app } = await startUntyped(t, {
    schema: { websocket: {} },
    websocketHandler: {
      handleIn (message, _state, ws) {
        now += 3
        return ws.push(message)
      }
    }
  })
  const client = await app.injectWS('/')
  let replies = 0
  client.on('message', () => { replies++ })
  for (let sent = 0; sent < 1000; sent++) client.send('hello')
  client.close(1000)
  const [code] = await once(client, 'close')
  t.strictSame({ code, replies }, { code: 1000, replies: 1000 })
})

void t.test('low byte limits leave room for many small joins', async (t) => {
  const watch = procedure.join({ input: typed(), handler () {} })
  const websock = { maxMessageBytes: 1024, maxMailboxBytes: 1024 }
  const { peer } = await start(t, { watch }, { websock })
  const errors: unknown[] = []
  for (let symbol = 0; symbol < 100; symbol++) {
    const { error } = await peer.enter('watch', symbol, { symbol, fields: ['bid', 'ask'] })
    if (error !== undefined) errors.push(error)
  }
  t.strictSame(errors, [])
})

void t.test('zod accepts rich text whose leaves have no tag', async (t) => {
  const types = Array.from({ length: 16 }, (_, index) => `block${index}`)
  const Node: z.ZodType = z.lazy(() => z.union([
    ...types.map((type) => z.object({ type: z.literal(type), children: z.array(Node) })),
    z.object({ text: z.string() })
  ]))
  const { peer } = await start(t, { save: query(Node) })
  const children = Array(10_000).fill({ text: 'Some words' })
  t.equal((await peer.ask('save', { type: 'block0', children })).result, 'valid')
})

void t.test('the digits of a number add to the budget', async (t) => {
  const Position = v.union([
    v.strictTuple([v.number(), v.number(), v.number()]), v.strictTuple([v.number(), v.number()])
  ])
  const Geometry = v.union(['MultiPoint', 'LineString'].map((type) =>
    v.object({ coordinates: v.array(Position), type: v.literal(type) })))
  const { peer } = await start(t, { save: query(Geometry) })
  const coordinates = Array(40_000).fill([13.404954, 52.520008])
  t.equal((await peer.ask('save', { type: 'LineString', coordinates })).result, 'valid')
})

void t.test('zod accepts a large expression of tagged tuples', async (t) => {
  const operations = ['+', '-', '*', '/', '%', '<', '>', '='].map((operator) =>
    z.tuple([z.literal(operator), z.lazy(() => Node), z.lazy(() => Node)]))
  const Node: z.ZodType = z.union([z.number(), z.array(z.lazy(() => Node)), ...operations])
  const { peer } = await start(t, { save: query(Node) })
  t.equal((await peer.ask('save', Array(7000).fill(['=', 1, 2]))).result, 'valid')
})

void t.test('a transform of zod/mini is pending only if it returns a promise', async (t) => {
  const numbers = (convert: (text: string) => unknown): object => procedure.query({
    input: mini.array(mini.pipe(mini.string(), mini.transform(convert))),
    handler: (converted) => converted.at(-1)
  })
  const { peer } = await start(t, {
    now: numbers(Number), later: numbers(async (text) => Number(text))
  })
  const texts = Array(50_000).fill('7')
  t.equal((await peer.ask('now', texts)).result, 7)
  t.equal((await peer.ask('later', ['7'])).result, 7)
  t.match((await peer.ask('later', texts)).error.message, /too many values for an async schema/)
})

void t.test('the message function of a valibot union gets only real issues', async (t) => {
  const Payment = v.union(
    [v.object({ card: v.string() }), v.object({ iban: v.string() })],
    ({ issues = [] }) => issues.map((issue) => v.getDotPath(issue)).join(' or ')
  )
  const { peer } = await start(t, { pay: query(Payment) })
  t.equal((await peer.ask('pay', {})).error.issues[0].message, 'card or iban')
})
