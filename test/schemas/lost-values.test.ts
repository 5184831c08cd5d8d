import { once } from 'node:events'
import { deserialize, serialize } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { decode, encode } from '@msgpack/msgpack'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import t, { type Test } from 'tap'
import { Type } from 'typebox'
import * as v from 'valibot'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { connect, createApi } from '../../src/client/index.ts'
import { topic, typed } from '../../src/index.ts'
import { connect as connectRaw, endAfter } from '../helpers/client.ts'
import { procedure } from '../helpers/procedures/server.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

const msgpack = { opcode: 'binary', encode: (message: unknown) => encode(message), decode }
const v8 = { opcode: 'binary', encode: serialize, decode: deserialize }

const LOST: Readonly<Record<string, unknown>> = {
  Map: new Map([['a', 1]]),
  Set: new Set([1]),
  Blob: new Blob(['a']),
  // Some file pickers add a field.
  File: Object.assign(new File(['a'], 'a.png'), { path: 'a.png' }),
  Error: Object.assign(new Error('failed'), { detail: 'secret' }),
  Promise: Promise.resolve(),
  RegExp: /a/,
  NaN,
  Infinity
}
const OBJECT_KINDS = Object.keys(LOST).filter((kind) => typeof LOST[kind] === 'object')

/** Returns each way to send a value, and the values that have arrived. */
async function start (t: Test, schema: object, codec?: object) {
  const arrived: unknown[] = []
  let result: unknown
  const procedures = {
    set: procedure.mutation({ input: typed(), handler: (input) => { arrived.push(input) } }),
    get: procedure.query({ output: schema, handler: () => result })
  }
  const { app, url, logs } = await startServer(t, (app) => {
    if (schema instanceof z.ZodType) {
      app.setValidatorCompiler(validatorCompiler).setSerializerCompiler(serializerCompiler)
    }
    app.get('/', {
      schema: { websocket: { receive: typed(), send: schema } },
      websocketOptions: { codec },
      websocketHandler: {
        init: (_args: unknown, ws: any) => { ws.subscribe('topic') },
        handleIn: (message: unknown) => { arrived.push(message) },
        procedures
      }
    } as never)
  })
  const onMessage = (message: unknown): void => { arrived.push(message) }
  const client = connect(url('/'), { WebSocket, codec, onMessage } as never)
  t.teardown(() => { client.close() })
  const api: any = createApi(client as never)
  await until(() => app.websock.stats().topics === 1)
  const senders: Record<string, (value: unknown) => Promise<unknown>> = {
    'client.send': async (value) => client.send({ value }),
    input: async (value) => api.set({ value }),
    broadcast: async (value) => app.websock.broadcast('topic', { value }),
    async result (value) {
      result = { value }
      arrived.push(await api.get().catch(() => { throw new Error(logs.at(-1)?.err?.message) }))
    }
  }
  return { senders: Object.entries(senders), arrived }
}

const SCHEMAS = {
  'typed()': typed(),
  TypeBox: Type.Object({ value: Type.Any() }),
  zod: z.object({ value: z.any() })
}

for (const [name, schema] of Object.entries(SCHEMAS)) {
  for (const [codec, kinds] of [[undefined, Object.keys(LOST)], [msgpack, OBJECT_KINDS]] as const) {
    void t.test(`${name}, ${codec ? 'MessagePack' : 'JSON'}: a lost value fails`, async (t) => {
      for (const kind of kinds) {
        // The log of a failed result is throttled, so each kind has its own server.
        const { senders, arrived } = await start(t, schema, codec)
        for (const [way, send] of senders) {
          await t.rejects(send([LOST[kind]]), { message: new RegExp(kind) }, `${kind} in ${way}`)
        }
        t.strictSame(arrived, [])
      }
    })
  }

  void t.test(`${name}: a codec sends the values that it carries`, async (t) => {
    const carried = [[msgpack, [NaN, Infinity]], [v8, [LOST.Map, LOST.Set, NaN]]] as const
    for (const [codec, value] of carried) {
      const { senders, arrived } = await start(t, schema, codec)
      for (const [, send] of senders) await send(value)
      await until(() => arrived.length === senders.length)
      t.strictSame(arrived, senders.map(() => ({ value })))
    }
  })
}

void t.test('a codec may convert a value in one field of its protocol', async (t) => {
  const codec = {
    opcode: 'text',
    encode: (message: any) => JSON.stringify({ ...message, tags: [...message.tags ?? []] }),
    decode: JSON.parse
  }
  const { url } = await startServer(t, (app) => {
    app.get('/', { websocketHandler: { handleIn () {} } })
  })
  const client = connect(url('/'), { WebSocket, codec } as never)
  t.teardown(() => { client.close() })
  t.throws(() => client.send({ other: new Set([1]) }), { message: /the Set at other: convert/ })
  t.equal(client.send({ tags: new Set([1]) }), 'queued')
})

void t.test('a value that the schema strips does not fail a broadcast', async (t) => {
  for (const schema of [Type.Object({ value: Type.Object({}) }), z.object({ value: z.object() })]) {
    const { senders, arrived } = await start(t, schema)
    await new Map(senders).get('broadcast')?.({ cache: new Map([[1, 2]]), score: NaN })
    await until(() => arrived.length === 1)
    t.strictSame(arrived, [{ value: {} }])
  }
})

void t.test('a stored message with such a value is still replayed', async (t) => {
  const feed = topic<object>('feed', { keep: { messages: 10, ms: 600_000 } })
  const { app, url, logs } = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { send: typed<object>() } },
      websocketHandler: {
        async init (_args, ws) { await ws.follow(feed, undefined, { last: 10 }) }
      }
    })
  })
  await app.websock.broadcast(feed, { id: 1, score: NaN })
  const client = await connectRaw(t, url('/'))
  t.hasStrict(await client.nextJson(), { id: 1, score: null })
  t.match(logs, [{ msg: /without one of its values/ }])
  t.throws(() => app.websock.broadcast(feed, { score: NaN }), { message: /the NaN at score/ })
})

/** Pushes a message that cannot be sent, and returns the text of the logged error. */
async function pushError (t: Test, send: object, message: object, codec?: object) {
  const { url, logs } = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { send } },
      websocketOptions: { codec },
      websocketHandler: { init: (_args: unknown, ws: any) => ws.push(message) }
    } as never)
  })
  await connectRaw(t, url('/'))
  await until(() => logs.length > 0)
  return logs[0]?.err?.message
}

void t.test('a Map that a lenient schema empties fails a one-way message', async (t) => {
  const lenient = [
    v.object({ value: v.record(v.string(), v.number()) }),
    z.object({ value: z.object({ a: z.number().optional() }) })
  ]
  for (const send of lenient) {
    for (const codec of [undefined, msgpack]) {
      t.match(await pushError(t, send, { value: LOST.Map }, codec), /the Map at value/)
    }
  }
})

void t.test('zod rejects each lost value by itself, and names its field', async (t) => {
  const values = { ...LOST, Uint8Array: Uint8Array.of(1), 'invalid Date': new Date(NaN), undefined }
  for (const [kind, value] of Object.entries(values)) {
    t.match(await pushError(t, SCHEMAS.zod, { value: [value] }), `the ${kind} at value/0`)
  }
})

void t.test('an invalid date of another realm is rejected too', async (t) => {
  const value = [runInNewContext('new Date(NaN)')]
  t.match(await pushError(t, typed(), { value }), 'the invalid Date at value/0')
})

void t.test('a number that overflows closes its sender, and not those who get it', async (t) => {
  const Move = v.object({ to: v.array(v.number()) })
  const { url } = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { receive: Move, send: Move } },
      websocketHandler: {
        init (_args: unknown, ws: any) { ws.subscribe('moves') },
        handleIn (move: unknown) { app.websock.publish('moves', move) },
        handleInfo: (move: unknown, _state: unknown, ws: any) => ws.push(move)
      }
    } as never)
  })
  const other = await connectRaw(t, url('/'))
  for (const number of ['1e999', '-1E+309', '9'.repeat(309)]) {
    const { socket } = await connectRaw(t, url('/'))
    socket.send(`{"to":[0,${number}]}`)
    t.equal((await once(socket, 'close'))[0], 1007)
  }
  for (const text of ['1e999', `${'['.repeat(40)}1e999${']'.repeat(40)}`]) {
    t.equal((await endAfter(t, url('/'), text)).code, 1007)
  }
  t.strictSame(await other.askJson({ to: [Number.MAX_VALUE] }), { to: [Number.MAX_VALUE] })
})

void t.test('a value that only the sender\'s codec carries closes no receiver', async (t) => {
  const refs: any[] = []
  const { url, logs } = await startServer(t, (app) => {
    const route = {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        init (_args: unknown, ws: any) {
          ws.subscribe('moves')
          refs.push(ws.ref)
        },
        handleIn (move: any, _state: unknown, ws: any) {
          if (move.way === 'publish') ws.publish('moves', move)
          else refs[0].post(move)
        },
        async handleInfo (move: any, _state: unknown, ws: any) {
          await Promise.resolve()
          ws.send(move)
          return ws.push(move)
        }
      }
    }
    app.get('/json', route as never)
    app.get('/msgpack', { ...route, websocketOptions: { codec: msgpack } } as never)
  })
  const other = await connectRaw(t, url('/json'))
  const sender = await connectRaw(t, url('/msgpack'))
  for (const way of ['publish', 'post']) {
    sender.send(encode({ way, to: [NaN, -Infinity, 1] }))
    const expected = { way, to: [null, null, 1] }
    t.strictSame([await other.nextJson(), await other.nextJson()], [expected, expected])
  }
  sender.send(encode({ way: 'post', to: Uint8Array.of(1) }))
  t.hasStrict(await other.nextJson(), { way: 'post' })
  t.match(logs, [{ msg: /without one of its values/, err: { message: /NaN/ } }])
})

void t.test('a lost value that no other connection has sent still fails handleInfo', async (t) => {
  const { url } = await startServer(t, (app) => {
    app.get('/', {
      schema: { websocket: { receive: typed(), send: typed() } },
      websocketHandler: {
        init (_args: unknown, ws: any) { ws.subscribe('moves') },
        handleIn (way: unknown, _state: unknown, ws: any) {
          if (way === 1) ws.post({ to: NaN })
          else app.websock.publish('moves', { to: 0 })
        },
        handleInfo: (_move: unknown, _state: unknown, ws: any) => ws.push({ to: NaN })
      }
    } as never)
  })
  for (const way of [1, 2]) t.equal((await endAfter(t, url('/'), way)).code, 1011)
})
