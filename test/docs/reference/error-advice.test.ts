// Errors that advise a remedy. Each test causes the error, and then does what it says.
import { compileFunction } from 'node:vm'
import { decode, encode } from '@msgpack/msgpack'
import { Registry } from 'prom-client'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import { z } from 'zod'
import { topic, typed } from '../../../src/index.ts'
import { websockMetrics } from '../../../src/metrics/index.ts'
import { ask, connect, endAfter } from '../../helpers/client.ts'
import { openClient } from '../../helpers/client/open-client.ts'
import { readPage } from '../../helpers/manual/pages.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import {
  buildApp, echo, startRoute, startServer, startUntyped, type TestServer
} from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

/** Sends a message that fails the connection, and returns the text of the logged error. */
async function failureOf (t: Test, { url, logs }: TestServer): Promise<string | undefined> {
  await endAfter(t, url('/'), 'hello')
  return logs[0]?.err?.message
}

void t.test('a join that misuses a kept topic is referred to `call.follow`', async (t) => {
  const room = topic('room', { keep: { messages: 5, ms: 60_000 } })
  const message = typed()
  const { peer, logs } = await start(t, {
    plain: procedure.join({ message, handler: (_input, call) => call.subscribe(room as never) }),
    viaWs: procedure.join({ message, handler: (_input, call) => call.ws?.follow(room) }),
    follow: procedure.join({ message, async handler (_input, call) { await call.follow(room) } }),
    say: procedure.mutation({ handler: (_input, call) => call.append(room, { text: 'hi' }) })
  })
  await peer.enter('plain', 1)
  await peer.enter('viaWs', 2)
  t.match(logs[0]?.err?.message, /`call.follow` in a procedure.*`call.append` in a procedure/)
  t.match(logs[1]?.err?.message, 'In a procedure, use `call.follow`')

  await peer.enter('follow', 3)
  peer.call('say', 4)
  const frames = await peer.take(2)
  t.strictSame(frames.find((frame) => '$message' in frame).$message, { text: 'hi' })
})

void t.test('the error for a `guard` that returns false says how to reject', async (t) => {
  const handleIn = t.captureFn(() => {})
  const faulty = await startRoute(t, { guard: () => false as never, handleIn })
  t.match(await failureOf(t, faulty), /got false: .* To reject it, return ws\.push/)

  const { url } = await startRoute(t, { guard: (_message, _state, ws) => ws.push('no'), handleIn })
  t.equal(await ask(t, url('/'), 'hello'), 'no')
  t.equal(handleIn.calls.length, 0)
})

function startSending (t: Test, value: unknown, websocketOptions = {}): Promise<TestServer> {
  return startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions,
    websocketHandler: { handleIn: (_message, _state, ws) => ws.push(value) }
  })
}

void t.test('the error for a Map advises a conversion', async (t) => {
  const scores = new Map([['ann', 1]])
  t.match(await failureOf(t, await startSending(t, scores)), /the Map: convert it/)

  const { url } = await startSending(t, Object.fromEntries(scores))
  t.equal(await ask(t, url('/'), 'hello'), '{"ann":1}')
})

void t.test('the error for bytes advises MessagePack, with a Uint8Array', async (t) => {
  const bytes = Uint8Array.of(1, 2)
  t.match(await failureOf(t, await startSending(t, bytes)), /Uint8Array: set a `codec`/)
  t.match(await failureOf(t, await startSending(t, bytes.buffer)), /wrap it in a Uint8Array, and/)

  const { url } = await startSending(t, bytes, { codec: { opcode: 'binary', encode, decode } })
  t.strictSame(decode(await ask(t, url('/'), 'hello') as Buffer), Buffer.from(bytes))
})

void t.test("a route with only TypeBox is referred to its compiler's library", async (t) => {
  const startWith = (input: object) =>
    start(t, { echo: procedure.query({ input, handler: (value) => value }) }, { zod: true })
  await t.rejects(startWith(Type.Object({ id: Type.String() })), /Use the library of that compiler/)

  const { peer } = await startWith(z.object({ id: z.string() }))
  t.strictSame((await peer.ask('echo', { id: 'a' })).result, { id: 'a' })
})

void t.test('the error for a callback directly in `on` shows the nesting', async (t) => {
  const schema = { websocket: { receive: Type.Object({ event: Type.Literal('bid') }) } }
  const bid = (_message: unknown, _state: unknown, ws: any): unknown => ws.push('accepted')
  await t.rejects(startUntyped(t, { schema, websocketHandler: { on: { bid } as never } }), {
    code: 'FST_WEBSOCK_INVALID_HANDLER',
    message: /`websocketHandler.on.bid` must be an object: .*`on: \{ event: \{ bid \} \}`$/
  })

  const { url } = await startUntyped(t, { schema, websocketHandler: { on: { event: { bid } } } })
  t.equal(await (await connect(t, url('/'))).ask({ event: 'bid' }), 'accepted')
})

void t.test('the metrics plugin names itself if it is registered too early', async (t) => {
  const options = { registry: new Registry() }
  const { app } = buildApp(t)
  await t.rejects(async () => { await app.register(websockMetrics, options) }, /`websockMetrics`/)

  await t.resolves(startServer(t, async (app) => { await app.register(websockMetrics, options) }))
})

void t.test('a client reads plain text with the codec of Troubleshooting', async (t) => {
  const { url } = await startRoute(t, { ...echo, init: (_args, ws) => ws.push('welcome') })
  const error = await new Promise<Error>((resolve) => openClient(t, url('/'), { onError: resolve }))
  t.match(error.message, /set the codec option .*send JSON$/)

  const [, source] = /`(\{ opcode: .*?)`/.exec(readPage('docs/reference/troubleshooting.md')) ?? []
  const codec = compileFunction(`return ${source}`)()
  const received: unknown[] = []
  const onMessage = (text: unknown): void => { received.push(text) }
  openClient(t, url('/'), { codec, onMessage }).send('hello')
  await until(() => received.length === 2)
  t.strictSame(received, ['welcome', 'hello'])
})
