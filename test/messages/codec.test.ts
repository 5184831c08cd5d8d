import { deserialize, serialize } from 'node:v8'
import t, { type Test } from 'tap'
import { Type } from '@fastify/type-provider-typebox'
import { decode, decodeMulti, encode } from '@msgpack/msgpack'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { topic, typed, type BinaryCodec, type MixedCodec, type TextCodec } from '../../src/index.ts'
import { ask, connect, connectAndSend } from '../helpers/client.ts'
import { addUntyped, startServer, startUntyped } from '../helpers/server.ts'

const messagePack: BinaryCodec = {
  opcode: 'binary',
  decode: (data) => decode(data),
  encode: (message) => encode(message)
}

const Bytes = Type.Unsafe<Uint8Array>({})
const Put = Type.Object({ event: Type.Literal('put'), body: Bytes })
const Got = Type.Object({ event: Type.Literal('got'), body: Bytes, size: Type.Integer() })
const Gone = Type.Object({ event: Type.Literal('gone') })

void t.test('a binary codec carries bytes, and sends only declared fields', async (t) => {
  const states: object[] = []
  const server = await startServer(t, (app) => app.get('/', {
    websocketOptions: { codec: messagePack },
    schema: { websocket: { receive: Put, send: Type.Union([Got, Gone]) } },
    websocketHandler: {
      handleIn: ({ body }, _state, ws) => {
        const answer = { event: 'got' as const, body, size: body.length, secret: 'kept' }
        states.push(answer)
        return ws.push([answer, { event: 'gone', secret: 1 } as never])
      }
    }
  }))
  const client = await connect(t, server.url('/'))
  for (const length of [70_000, 0]) {
    const body = Buffer.from(Array.from({ length }, (_, i) => i % 256))
    client.send(encode({ event: 'put', body, more: 1 }))
    t.strictSame(decode(await client.next() as Buffer), { event: 'got', size: length, body })
    t.strictSame(decode(await client.next() as Buffer), { event: 'gone' })
  }
  t.ok(states.every((state) => 'secret' in state), "the handler's objects are not changed")
})

const A = Type.Object({ a: Type.String(), deep: Type.Optional(Type.Object({ x: Type.Integer() })) })
const B = Type.Object({ b: Type.String() })
const b = { b: 'b', secret: 1 }
const PutText = Type.Object({ event: Type.Literal('put'), s: Type.Optional(Type.String()) })
const put = { event: 'put', s: 's' }

/** A `send` schema, a message, and what is sent of it. */
const STRIPPED: ReadonlyArray<readonly [send: object, message: object, sent: object]> = [
  [A, { a: 'a', secret: 1, deep: { x: 1, secret: 1 } }, { a: 'a', deep: { x: 1 } }],
  [Type.Object({ list: Type.Array(B) }), { list: [b, b] }, { list: [{ b: 'b' }, { b: 'b' }] }],
  [Type.Union([A, B]), { a: 'a', secret: 1 }, { a: 'a' }],
  [Type.Union([A, B]), b, { b: 'b' }],
  [Type.Union([Type.Union([Put, Gone]), B]), b, { b: 'b' }],
  [Type.Record(Type.String(), B), { k: b }, { k: { b: 'b' } }],
  [{ $ref: 'shared#' }, { a: 'a', secret: 1 }, { a: 'a' }],
  [Type.Object({ of: Type.Union([A, B]) }), { of: b }, { of: { b: 'b' } }],
  [Type.Object({ of: Type.Union([Gone, PutText]) }), { of: { ...put, secret: 1 } }, { of: put }],
  [Type.Intersect([Type.Object({ a: Type.String() }), B]), { a: 'a', ...b }, { a: 'a', b: 'b' }],
  [typed<object>(), { kept: 1 }, { kept: 1 }]
]

void t.test('every kind of send schema strips other properties, with any codec', async (t) => {
  for (const [send, message, sent] of STRIPPED) {
    for (const websocketOptions of [{ codec: messagePack }, {}]) {
      const server = await startServer(t, (app) => {
        app.addSchema({ $id: 'shared', ...A })
        addUntyped(app, {
          '/': {
            websocketOptions,
            schema: { websocket: { send } },
            websocketHandler: { init: (_args, ws) => ws.push(message) }
          }
        })
      })
      const before = structuredClone(message)
      const answer = await (await connect(t, server.url('/'))).next()
      const found = Buffer.isBuffer(answer) ? decode(answer) : JSON.parse(answer)
      t.strictSame(found, sent, `${JSON.stringify(send)} with ${Object.keys(websocketOptions)}`)
      t.strictSame(message, before)
    }
  }
})

void t.test('a codec gets bigints, bytes, maps and Infinity unchanged', async (t) => {
  const codec: BinaryCodec = { opcode: 'binary', encode: serialize, decode: deserialize }
  const send = Type.Object({
    id: Type.Integer(),
    price: Type.Number(),
    parts: Type.Array(Type.Object({ id: Type.Integer(), body: Bytes })),
    more: Type.Unsafe<unknown>({}),
    closed: Type.Unsafe<unknown>(Type.Object({})),
    none: Type.Unsafe<unknown>(Type.Null())
  })
  const order = {
    id: 8389766145050669870n,
    price: Infinity,
    parts: [{ id: 2n ** 63n - 1n, body: Uint8Array.of(1) }],
    more: [new Map([['a', -0]]), new Set([1]), Float32Array.of(0.5), new ArrayBuffer(2), true]
  }
  const message = { ...order, closed: { secret: 1 }, none: 5 }
  const server = await startUntyped(t, {
    websocketOptions: { codec },
    schema: { websocket: { send } },
    websocketHandler: { init: (_args, ws) => ws.push(message) }
  })
  const client = await connect(t, server.url('/'))
  t.strictSame(deserialize(await client.next() as Buffer), { ...order, closed: {}, none: null })
})

void t.test('messages that a codec or schema rejects close with 1007, 1008 or 1011', async (t) => {
  const any = Type.Any()
  const [INVALID, UNSENDABLE] = ['FST_WEBSOCK_INVALID_MESSAGE', 'FST_WEBSOCK_UNSENDABLE']
  const tooMuch = (): never => { throw new RangeError('too much') }
  const text: TextCodec =
    { opcode: 'text', decode: (data) => data, encode: () => new Uint8Array(1) as never }
  for (const [codec, receive, frame, code, error] of [
    [messagePack, any, 'text', 1007, INVALID],
    [messagePack, any, Buffer.from([0xc1]), 1007, INVALID],
    [messagePack, any, Buffer.alloc(0), 1007, INVALID],
    [messagePack, Put, encode({ event: 'put' }), 1008, INVALID],
    [{ ...messagePack, encode: tooMuch }, any, encode(1), 1011, UNSENDABLE],
    [{ ...messagePack, encode: () => 'text' as never }, any, encode(1), 1011, UNSENDABLE],
    [text, any, 'text', 1011, UNSENDABLE]
  ] as const) {
    const errors: unknown[] = []
    const server = await startUntyped(t, {
      websocketOptions: { codec },
      schema: { websocket: { receive, send: any } },
      websocketHandler: {
        handleIn: (message, _state, ws) => ws.push([message]),
        terminate: ({ error }) => { errors.push(error.code) }
      }
    })
    const client = await connectAndSend(t, server.url('/'), frame)
    t.equal((await client.closed).code, code)
    t.strictSame([client.received, errors], [[], [error]], `${code} for ${frame}`)
  }
})

void t.test("the plugin's codec is the default for routes with a schema", async (t) => {
  const encode = (list: unknown): string => (list as string[]).join(' ')
  const lines: TextCodec = { opcode: 'text', decode: (text) => text.split(' '), encode }
  const packed = (list: string[]): Buffer => Buffer.from(messagePack.encode(list))
  const list = Type.Array(Type.String())
  const schema = { websocket: { receive: list, send: list } }
  const websocketHandler = {
    handleIn: (message: string[], _state: unknown, ws: any) => ws.push([message.toReversed()])
  }
  const server = await startServer(t, (app) => {
    addUntyped(app, {
      '/': { schema, websocketHandler },
      '/own': { schema, websocketHandler, websocketOptions: { codec: messagePack } }
    })
    app.get('/raw', { websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) } })
  }, { websock: { codec: lines } })
  for (const [path, sent, answer] of [
    ['/', 'a b c', 'c b a'],
    ['/own', packed(['a', 'b']), packed(['b', 'a'])],
    // Without a schema no codec is used.
    ['/raw', 'as it is', 'as it is']
  ] as const) t.strictSame(await ask(t, server.url(path), sent), answer, path)
})

const json: TextCodec = { opcode: 'text', decode: JSON.parse, encode: JSON.stringify }
/** A codec that encodes with the opcode of the last frame that it decoded. */
const buildMixed = (): MixedCodec => {
  let isText = true
  return {
    decode (data) {
      isText = typeof data === 'string'
      return typeof data === 'string' ? JSON.parse(data) : decode(data)
    },
    encode: (message) => isText ? JSON.stringify(message) : encode(message).slice().buffer as never
  }
}

void t.test('a codec without an opcode handles text and binary frames', async (t) => {
  const server = await startUntyped(t, {
    websocketOptions: { codec: buildMixed() },
    schema: { websocket: { receive: B, send: B } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  const client = await connect(t, server.url('/'))
  t.strictSame(await client.askJson(JSON.stringify(b)), { b: 'b' })
  client.send(encode(b))
  t.strictSame(decode(await client.next() as Buffer), { b: 'b' })
  client.send('\u0001')
  t.equal((await client.closed).code, 1007, 'a text ping is passed to the codec')
})

const jsonLines = {
  ...json,
  decodeAll: (text: string) => text.match(/.+/g)?.map((line) => JSON.parse(line)) ?? []
}

const [REJECTED_BY_GUARD, ASK, STOP] = [0, 5, 9]

/** Connects to a route that answers each number with the sum so far. */
async function connectToAdder (t: Test, codec: object) {
  const ends: unknown[] = []
  const server = await startUntyped(t, {
    websocketOptions: { codec: codec as never },
    schema: { websocket: { receive: Type.Integer(), send: {}, answer: {} } },
    websocketHandler: {
      init: (_args, ws) => ws.ok(0),
      guard: (n: number, sum: number, ws: any) =>
        n === REJECTED_BY_GUARD ? ws.push('rejected') : ws.ok(sum + n),
      async handleIn (n, sum, ws) {
        if (n === STOP) return ws.stop('normal')
        if (n === ASK) return ws.push([[sum, await ws.ask({})]])
        await Promise.resolve()
        return ws.push(sum)
      },
      handleInvalid: ({ kind, message = '' }, _sum, ws) => ws.push(`${kind} ${message}`),
      terminate: ({ error }, sum) => ends.push([sum, error?.code ?? error?.name])
    }
  })
  return { client: await connect(t, server.url('/')), ends }
}

void t.test('decodeAll: guards, validates and handles each message in order', async (t) => {
  const { client } = await connectToAdder(t, jsonLines)
  for (const [frame, answers] of [
    ['', []],
    ['1\n2\n', [1, 3]],
    [`${REJECTED_BY_GUARD}\n"x"\n4`, ['rejected', 'mismatch x', 7]],
    ['1\n{', ['undecodable ']],
    ['1\n'.repeat(16_385), ['undecodable ']]
  ] as const) {
    client.send(frame)
    for (const answer of answers) t.strictSame(await client.nextJson(), answer, frame.slice(0, 20))
  }
})

void t.test('decodeAll: an answer may share a frame with other messages', async (t) => {
  const { client } = await connectToAdder(t, jsonLines)
  const { ref } = await client.askJson<{ ref: string }>(`${ASK}\n1`)
  client.send(`{"ref":"${ref}","ok":true}\n2`)
  t.strictSame(await client.nextJson(), [5, { ok: true }])
  t.strictSame([await client.nextJson(), await client.nextJson()], [6, 8])
})

void t.test('decodeAll: the rest of a frame is dropped after ws.stop', async (t) => {
  const { client, ends } = await connectToAdder(t, jsonLines)
  client.send(`${STOP}\n1`)
  t.equal((await client.closed).code, 1000)
  t.strictSame(ends, [[STOP, undefined]])
})

void t.test('decodeAll: may return a generator', async (t) => {
  const { client } = await connectToAdder(t, { opcode: 'binary', decodeAll: decodeMulti, encode })
  client.send(Buffer.concat([encode(1), encode(2)]))
  t.equal(decode(await client.next() as Buffer), 1)
  t.equal(decode(await client.next() as Buffer), 3)
})

void t.test('decodeAll: closes with 1011 for a promise or a non-iterable', async (t) => {
  for (const [decodeAll, error] of [
    [() => [Promise.reject(new Error('late'))], 'FST_WEBSOCK_ASYNC'],
    [async () => { throw new Error('late') }, 'FST_WEBSOCK_ASYNC'],
    [JSON.parse, 'TypeError']
  ] as const) {
    const { client, ends } = await connectToAdder(t, { ...json, decodeAll })
    client.send('1')
    t.equal((await client.closed).code, 1011)
    t.strictSame(ends, [[0, error]])
  }
})

void t.test('each client gets messages in the codec of its subprotocol', async (t) => {
  const room = topic<{ Message: object }>('kept', { keep: { messages: 9, ms: 9_999 } })
  const server = await startUntyped(t, {
    websocketOptions: { codec: { 'a.json': json, 'a.msgpack': messagePack }, compress: true },
    schema: { websocket: { receive: B, send: Type.Unsafe<unknown>({}) } },
    websocketHandler: {
      async init (_args, ws) {
        ws.subscribe('all')
        await ws.follow(room)
      },
      handleIn: (message, _state, ws) => ws.push(message)
    }
  })
  const read = { 'a.json': JSON.parse, 'a.msgpack': decode }
  const clients = await Promise.all((['a.json', 'a.msgpack'] as const).map(async (name) => {
    const client = await connect(t, server.url('/'), { protocols: ['other', name] })
    client.send(name === 'a.json' ? JSON.stringify(b) : encode(b))
    const next = async (): Promise<unknown> => read[name](await client.next() as never)
    t.strictSame(await next(), b, name)
    return next
  }))
  server.app.websock.broadcast('all', { n: 1 })
  for (const next of clients) t.strictSame(await next(), { n: 1 })
  await server.app.websock.broadcast(room, { n: 2 })
  for (const next of clients) t.match(await next(), { n: 2, position: String })
})

void t.test('a map of codecs rejects a client that offers none of them', async (t) => {
  const server = await startUntyped(t, {
    websocketOptions: { codec: { 'a.json': json } },
    schema: { websocket: { send: B } },
    websocketHandler: {}
  })
  await t.rejects(connect(t, server.url('/'), { protocols: ['other'] }), /400/)
})

void t.test('zod schemas strip other properties with a binary codec too', async (t) => {
  const receive = z.object({ n: z.number() })
  const send = z.object({ n: z.number(), body: z.instanceof(Uint8Array) })
  const server = await startServer(t, (app) => {
    app.setValidatorCompiler(validatorCompiler)
    app.setSerializerCompiler(serializerCompiler)
    addUntyped(app, {
      '/': {
        websocketOptions: { codec: messagePack },
        schema: { websocket: { receive, send } },
        websocketHandler: {
          handleIn: ({ n }, _state, ws) =>
            ws.push({ n, body: n === 2 ? 'no bytes' : Uint8Array.of(n), secret: true })
        }
      }
    })
  })
  const client = await connectAndSend(t, server.url('/'), encode({ n: 1 }))
  t.strictSame(decode(await client.next() as Buffer), { n: 1, body: Buffer.of(1) })
  client.send(encode({ n: 2 }))
  t.equal((await client.closed).code, 1011, 'a message that does not match cannot be sent')
})
