import t, { type Test } from 'tap'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { topic, withTypeProvider, type BinaryCodec } from '../../src/index.ts'
import { connect, drive, ReplyError, type TestConnection } from '../../src/testing/index.ts'
import { startServer } from '../helpers/server.ts'
import { storeRoute } from '../helpers/store-route.ts'

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

const OFFER = { event: 'offer', item: 'tea' }

async function connectToStore (t: Test) {
  const { app } = await startServer(t, (app) => app.get('/', storeRoute), { level: 'silent' })
  return { app, client: await connect<typeof storeRoute>(app, '/', { timeoutMs: 10_000 }) }
}

async function driveStore (t: Test) {
  const driven = await drive(storeRoute, { timeoutMs: 10_000 })
  t.teardown(() => driven[Symbol.asyncDispose]())
  return driven
}

const lines = topic<{ Message: { type: 'line', text: string } }>('lines', {
  keep: { messages: 10, ms: 60_000 }
})

/** Its discriminator is `type`, and its join follows a kept topic. */
const notesRoute = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: Type.Union([
        Type.Object({ type: Type.Literal('open') }),
        Type.Object({ type: Type.Literal('add'), text: Type.String() }),
        Type.Object({ type: Type.Literal('count') })
      ]),
      send: Type.Object({ type: Type.Literal('line'), text: Type.String() }),
      replies: { add: Type.String(), count: Type.Integer() },
      joins: { open: Type.Null() }
    }
  },
  websocketHandler: {
    on: {
      type: {
        async open ({ since }, _state, ws) {
          await ws.follow(lines, since)
          return ws.reply()
        },
        async add ({ text, ref }, _state, ws) {
          await ws.append(lines, { type: 'line', text }, { id: [ref] })
          return ws.reply(text)
        },
        count (_message, _state, ws) {
          ws.send({ type: 'line', text: 'counting' })
          return ws.reply(7)
        }
      }
    }
  }
})

async function driveNotes (t: Test) {
  const driven = await drive(notesRoute, { timeoutMs: 10_000 })
  t.teardown(() => driven[Symbol.asyncDispose]())
  return driven
}

void t.test('connect: each request resolves with its own result', async (t) => {
  const { client } = await connectToStore(t)
  const results: [string[], number] = await Promise.all([
    client.request({ event: 'report' }),
    client.request({ event: 'buy', item: 'tea' })
  ])
  t.strictSame(results, [['tea'], 1])
  t.strictSame(client.received, [])
})

void t.test('connect: an error reply rejects with a ReplyError', async (t) => {
  const { client } = await connectToStore(t)
  const error = await client.request({ event: 'buy', item: 'gold' }).catch((error) => error)
  t.ok(error instanceof ReplyError)
  t.match(error, { statusCode: 409, code: 'SOLD_OUT', message: 'gold is sold out' })
})

void t.test('connect: a close before the reply rejects with the transcript', async (t) => {
  const { client } = await connectToStore(t)
  await t.rejects(client.request({ event: 'quit', ref: 7 }), {
    code: 'FST_WEBSOCK_UNEXPECTED',
    message: /no reply to the request with the ref 7 before the end[^]*closed 1000/
  })
})

void t.test('connect: only the kinds in replies and joins compile', async (t) => {
  const { client } = await connectToStore(t)
  // @ts-expect-error `item` is missing
  await t.rejects(client.request({ event: 'buy' }), { name: 'ReplyError', statusCode: 400 })
  // @ts-expect-error `watch` is a join
  await client.request({ event: 'watch', aisle: 'a' })
  // @ts-expect-error `buy` is a request
  await client.join({ event: 'buy', item: 10 }).catch(() => {})
  // @ts-expect-error the result is a number
  const wrong: string = await client.request({ event: 'buy', item: 'tea' })
  t.equal(wrong, 1)
})

void t.test('connect: the result still fits a type without the contract', async (t) => {
  const { client } = await connectToStore(t)
  type Sent = Parameters<typeof client.send>[0]
  const annotated: TestConnection<(typeof client.received)[number], Sent> = client
  t.equal(annotated.refused, undefined)
})

void t.test('connect: requests use the codec, and need no contract', async (t) => {
  const codec: BinaryCodec = {
    opcode: 'binary',
    encode: (message) => Buffer.from(JSON.stringify(message)),
    decode: (bytes) => JSON.parse(Buffer.from(bytes).toString())
  }
  const { app } = await startServer(t, (app) =>
    app.get('/', { ...storeRoute, websocketOptions: { codec } }))
  const client = await connect(app, '/', { codec, timeoutMs: 10_000 })
  t.equal(await client.request({ event: 'buy', item: 'tea' }), 1)
  const raw = await connect(app, '/', { codec: 'raw', timeoutMs: 10_000 })
  await t.rejects(raw.request({ event: 'buy', item: 'tea' }), { message: /the route's codec/ })
})

void t.test('connect: each join receives the messages of its own topics', async (t) => {
  const { app, client } = await connectToStore(t)
  const first = await client.join({ event: 'watch', aisle: 'a' })
  const twin = await client.join({ event: 'watch', aisle: 'a' })
  const other = await client.join({ event: 'watch', aisle: 'b' })
  app.websock.broadcast('aisle:a', OFFER)
  t.equal(first.result.aisle, 'a')
  t.strictSame(await first.next(), OFFER)
  t.equal((await twin.next('offer')).item, 'tea')
  await other.silence(1)
  await client.silence(1)
  t.strictSame(other.received, [])
})

void t.test('connect: a rejected join rejects with a ReplyError', async (t) => {
  const { client } = await connectToStore(t)
  const joining = client.join({ event: 'watch', aisle: 'staff' })
  await t.rejects(joining, { name: 'ReplyError', statusCode: 403, code: 'STAFF_ONLY' })
})

void t.test('connect: a revocation ends the subscription and its waits', async (t) => {
  const { client } = await connectToStore(t)
  const aisle = await client.join({ event: 'watch', aisle: 'a' })
  const waiting = t.rejects(aisle.next(), { message: /no message before the end[^]*\$ended/ })
  client.send({ event: 'evict', aisle: 'a' })
  t.match(await aisle.revoked(), { statusCode: 403, code: 'FST_WEBSOCK_UNSUBSCRIBED' })
  await waiting
})

void t.test('drive: the state is updated when a request resolves', async (t) => {
  const driven = await driveStore(t)
  const order: number = await driven.request({ event: 'buy', item: 'tea' })
  t.strictSame([order, driven.state], [1, { orders: 1 }])
})

void t.test('drive: a request waits for ws.replyLater, and rejects with its error', async (t) => {
  const driven = await driveStore(t)
  t.strictSame(await driven.request({ event: 'report' }), ['tea'])
  await t.rejects(driven.request({ event: 'report', fails: true }), {
    name: 'ReplyError', statusCode: 500
  })
})

void t.test('drive: leave resolves when the server has unsubscribed', async (t) => {
  const driven = await driveStore(t)
  const aisle = await driven.join({ event: 'watch', aisle: 'a' })
  t.equal(driven.app.websock.stats().subscriptions, 1)
  await aisle.leave()
  t.equal(driven.app.websock.stats().subscriptions, 0)
})

void t.test('drive: results are typed by a discriminator other than event', async (t) => {
  const driven = await driveNotes(t)
  const text: string = await driven.request({ type: 'add', text: 'one' })
  const count: number = await driven.request({ type: 'count' })
  t.strictSame([text, count], ['one', 7])
})

void t.test('drive: the next step returns what was sent beside a reply', async (t) => {
  const driven = await driveNotes(t)
  await driven.request({ type: 'count' })
  t.strictSame(await driven.settled(), [{ type: 'line', text: 'counting' }])
})

void t.test('drive: a join resumes from the position of an earlier one', async (t) => {
  const driven = await driveNotes(t)
  const before = await driven.join({ type: 'open' })
  await driven.request({ type: 'add', text: 'seen' })
  await before.leave()
  await driven.request({ type: 'add', text: 'missed' })
  const after = await driven.join({ type: 'open' }, { since: before.position })
  t.strictSame([before.recovered, after.recovered], [false, true])
  t.equal((await after.next('line')).text, 'missed')
  t.strictSame(before.received.map(({ text }) => text), ['seen'])
})

void t.test("drive: a request keeps the test's ref, to check deduplication", async (t) => {
  const driven = await driveNotes(t)
  const notes = await driven.join({ type: 'open' })
  const request = { type: 'add', text: 'once', ref: 'r1' } as const
  await Promise.all([driven.request(request), driven.request(request)])
  t.strictSame(notes.received.map(({ text }) => text), ['once'])
})
