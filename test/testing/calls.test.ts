import t, { type Test } from 'tap'
import {
  createProcedure, defineWebsocketRoute, topic, typed, type BinaryCodec
} from '../../src/index.ts'
import { connect, drive, ReplyError, type TestConnection } from '../../src/testing/index.ts'
import { storeRoute } from '../helpers/procedures/store-route.ts'
import { startServer } from '../helpers/server.ts'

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

interface Line { event: 'line', text: string }

const lines = topic<{ Message: Line }>('lines', { keep: { messages: 10, ms: 60_000 } })
const procedure = createProcedure()

const notesRoute = defineWebsocketRoute({
  schema: { websocket: { send: typed<Line>() } },
  websocketHandler: {
    procedures: {
      open: procedure.join({
        message: typed<Line>(),
        async handler (_input, call) {
          await call.follow(lines)
        }
      }),
      add: procedure.mutation({
        input: typed<string>(),
        async handler (text, call) {
          await call.append(lines, { event: 'line', text }, { id: call.ref })
        }
      }),
      count: procedure.query({
        handler (_input, { ws }) {
          ws?.send({ event: 'line', text: 'counting' })
          return 7
        }
      })
    }
  }
})

async function driveNotes (t: Test) {
  const driven = await drive(notesRoute, { timeoutMs: 10_000 })
  t.teardown(() => driven[Symbol.asyncDispose]())
  return driven
}

void t.test('connect: each call resolves with its own result', async (t) => {
  const { client } = await connectToStore(t)
  const results: [string[], number] = await Promise.all([
    client.api.report({}),
    client.api.buy({ item: 'tea' })
  ])
  t.strictSame(results, [['tea'], 1])
  t.strictSame(client.received, [])
})

void t.test('connect: an error reply rejects with a ReplyError', async (t) => {
  const { client } = await connectToStore(t)
  const error = await client.api.buy({ item: 'gold' }).catch((error) => error)
  t.ok(error instanceof ReplyError)
  t.match(error, { statusCode: 409, code: 'SOLD_OUT', message: 'gold is sold out' })
})

void t.test('connect: a close before the reply rejects with the transcript', async (t) => {
  const { client } = await connectToStore(t)
  await t.rejects(client.api.quit(), {
    code: 'FST_WEBSOCK_UNEXPECTED',
    message: /no reply to the request with the ref \S+ before the end[^]*closed 1000/
  })
})

void t.test('connect: the api is typed by the route', async (t) => {
  const { client } = await connectToStore(t)
  // @ts-expect-error `item` is missing
  await t.rejects(client.api.buy({}), { name: 'ReplyError', statusCode: 400 })
  // @ts-expect-error the result is a number
  const wrong: string = await client.api.buy({ item: 'tea' })
  t.equal(wrong, 1)
})

void t.test('connect: the result fits a type without the contract', async (t) => {
  const { client } = await connectToStore(t)
  type Sent = Parameters<typeof client.send>[0]
  const annotated: TestConnection<(typeof client.received)[number], Sent> = client
  t.equal(annotated.refused, undefined)
})

void t.test('connect: calls use the codec', async (t) => {
  const codec: BinaryCodec = {
    opcode: 'binary',
    encode: (message) => Buffer.from(JSON.stringify(message)),
    decode: (bytes) => JSON.parse(Buffer.from(bytes).toString())
  }
  const { app } = await startServer(t, (app) =>
    app.get('/', { ...storeRoute, websocketOptions: { codec } }))
  const client = await connect<typeof storeRoute>(app, '/', { codec, timeoutMs: 10_000 })
  t.equal(await client.api.buy({ item: 'tea' }), 1)
  const raw = await connect<typeof storeRoute>(app, '/', { codec: 'raw', timeoutMs: 10_000 })
  await t.rejects(raw.api.buy({ item: 'tea' }), { message: /the route's codec/ })
})

void t.test('connect: each join receives the messages of its own topics', async (t) => {
  const { app, client } = await connectToStore(t)
  const first = await client.api.watch({ aisle: 'a' })
  const twin = await client.api.watch({ aisle: 'a' })
  const other = await client.api.watch({ aisle: 'b' })
  app.websock.broadcast('aisle:a', OFFER)
  t.equal(first.result.aisle, 'a')
  t.strictSame(await first.next(), OFFER)
  t.equal((await twin.next('offer')).item, 'tea')
  await other.silence(1)
  await client.silence(1)
  t.strictSame(other.received, [])
})

void t.test('connect: nextWhere of a join leaves its other messages unread', async (t) => {
  const { app, client } = await connectToStore(t)
  const aisle = await client.api.watch({ aisle: 'a' })
  for (const item of ['tea', 'jam']) app.websock.broadcast('aisle:a', { ...OFFER, item })
  t.strictSame(await aisle.nextWhere(({ item }) => item === 'jam'), { ...OFFER, item: 'jam' })
  t.strictSame(await aisle.next(), OFFER)
})

void t.test('connect: a rejected join rejects with a ReplyError', async (t) => {
  const { client } = await connectToStore(t)
  const joining = client.api.watch({ aisle: 'staff' })
  await t.rejects(joining, { name: 'ReplyError', statusCode: 403, code: 'STAFF_ONLY' })
})

void t.test('connect: a revocation ends the subscription and its waits', async (t) => {
  const { app, client } = await connectToStore(t)
  const aisle = await client.api.watch({ aisle: 'a' })
  const waiting = t.rejects(aisle.next(), { message: /no message before the end[^]*\$ended/ })
  await app.websock.revoke('aisle:a')
  t.match(await aisle.revoked(), { statusCode: 403, code: 'FST_WEBSOCK_UNSUBSCRIBED' })
  await waiting
})

void t.test('drive: the state is updated when a call resolves', async (t) => {
  const driven = await driveStore(t)
  const order: number = await driven.api.buy({ item: 'tea' })
  t.strictSame([order, driven.state], [1, { orders: 1 }])
})

void t.test('drive: a call waits for an async query, and rejects with its error', async (t) => {
  const driven = await driveStore(t)
  t.strictSame(await driven.api.report({}), ['tea'])
  await t.rejects(driven.api.report({ fails: true }), { name: 'ReplyError', statusCode: 500 })
})

void t.test('drive: leave resolves when the server has unsubscribed', async (t) => {
  const driven = await driveStore(t)
  const aisle = await driven.api.watch({ aisle: 'a' })
  t.equal(driven.app.websock.stats().subscriptions, 1)
  await aisle.leave()
  t.equal(driven.app.websock.stats().subscriptions, 0)
})

void t.test('drive: the next step returns what was sent beside a reply', async (t) => {
  const driven = await driveNotes(t)
  await driven.api.count()
  t.strictSame(await driven.settled(), [{ event: 'line', text: 'counting' }])
})

void t.test("drive: calls with the test's ref are deduplicated, and others are not", async (t) => {
  const { api } = await driveNotes(t)
  const notes = await api.open()
  await Promise.all([api.add('once', { ref: 'r1' }), api.add('once', { ref: 'r1' })])
  await Promise.all([api.add('twice'), api.add('twice')])
  t.strictSame(notes.received.map(({ text }) => text), ['once', 'twice', 'twice'])
})
