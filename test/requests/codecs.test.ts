import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { typed, type BinaryCodec } from '../../src/index.ts'
import { connect } from '../helpers/client.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { buildRoute, errorReply, fail, start, statusError, type RouteSpec } from './helpers.ts'

const messagePack: BinaryCodec = {
  opcode: 'binary', encode: (message) => encode(message), decode: (data) => decode(data)
}

/** Returns a function that sends a MessagePack message and resolves with the next one. */
async function startMessagePack (t: Teardown, spec: RouteSpec) {
  const { peer } = await start(t, { ...spec, options: { codec: messagePack } })
  return async (message: object): Promise<any> =>
    decode(await peer.client.ask(encode(message)) as Buffer)
}

void t.test('MessagePack: a reply is stripped by its schema and keeps its bytes', async (t) => {
  const ask = await startMessagePack(t, {
    requests: { load: (_message, _state, ws) => ws.reply({ data: Buffer.of(1), cost: 'secret' }) },
    replySchemas: { load: { type: 'object', properties: { data: {} } } }
  })
  t.strictSame(await ask({ event: 'load', ref: 1 }), { $reply: 1, result: { data: Buffer.of(1) } })
})

void t.test('MessagePack: encodes an error reply', async (t) => {
  const ask = await startMessagePack(t, { requests: { buy: () => fail(statusError(409)) } })
  t.strictSame(await ask({ event: 'buy', ref: 1 }), errorReply(1, 409))
})

void t.test('decodeAll: each request of a frame gets its own reply', async (t) => {
  const codec = {
    opcode: 'text' as const,
    encode: (message: unknown) => JSON.stringify(message),
    decodeAll: (text: string) => text.split('\n').map((line) => JSON.parse(line))
  }
  const { peer } = await start(t, {
    requests: { bad: () => fail(statusError(409)), good: (_message, _state, ws) => ws.reply(1) },
    joins: { open: (_message, _state, ws) => ws.reply() },
    options: { codec }
  })
  peer.send('{"event":"bad","ref":1}\n{"$leave":9}\n{"event":"good","ref":2}')
  t.strictSame(await peer.take(2), [errorReply(1, 409), { $reply: 2, result: 1 }])
})

void t.test('closes with 1011 if the codec cannot encode even an error', async (t) => {
  const codec = { opcode: 'text' as const, encode: () => fail(new Error()), decode: JSON.parse }
  const { peer } = await start(t, { options: { codec } })
  peer.send({ event: 'state', ref: 1 })
  t.equal((await peer.client.closed).code, 1011)
})

// ── reserved fields

const FORGED = { $reply: '1', $ended: '1', $topic: 'a', text: 'hi', nested: { $reply: 1 } }
const relay: RouteSpec['others'] = { relay: ({ data }, _state, ws) => ws.push(data) }
const joins: RouteSpec['joins'] = { open: (_message, _state, ws) => ws.reply() }

void t.test('a route with replies removes a top-level $reply from relayed data', async (t) => {
  const { peer } = await start(t, { others: relay })
  const { $reply, ...rest } = FORGED
  t.strictSame(await peer.ask({ event: 'relay', data: FORGED }), rest)
})

void t.test('a route with joins also removes $topic and $ended', async (t) => {
  const { peer } = await start(t, { others: relay, joins })
  t.strictSame(await peer.ask({ event: 'relay', data: FORGED }), {
    text: 'hi', nested: { $reply: 1 }
  })
})

void t.test('MessagePack: removes the reserved fields', async (t) => {
  const ask = await startMessagePack(t, { others: relay, joins })
  t.strictSame(await ask({ event: 'relay', data: FORGED }), { text: 'hi', nested: { $reply: 1 } })
})

const SENDERS: Record<string, (ws: any, message: object) => unknown> = {
  'ws.send': (ws, message) => { ws.send(message) },
  toJSON: (ws, message) => ws.push({ toJSON: () => message }),
  'a broadcast': (ws, message) => {
    ws.subscribe('room')
    ws.server.websock.broadcast('room', message)
  },
  'the last message of ws.stop': (ws, message) => ws.stop('normal', 1000, message)
}

for (const [name, send] of Object.entries(SENDERS)) {
  void t.test(`removes $reply from ${name}, without changing the object`, async (t) => {
    const message = Object.freeze({ $reply: 1, text: 'hi' })
    const { peer } = await start(t, { others: { go: (_message, _state, ws) => send(ws, message) } })
    t.strictSame(await peer.ask({ event: 'go' }), { text: 'hi' })
  })
}

void t.test('removes $reply from raw JSON text, and leaves other text alone', async (t) => {
  const route = buildRoute({ others: relay })
  const websocket = { ...route.schema.websocket, send: undefined }
  const server = await startUntyped(t, { ...route, schema: { websocket } })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask({ event: 'relay', data: '{"\\u0024reply":1,"a":2}' }), '{"a":2}')
  t.equal(await client.ask({ event: 'relay', data: 'a "$reply" b' }), 'a "$reply" b')
})

void t.test('a route without replies sends $reply unchanged', async (t) => {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
  })
  const client = await connect(t, server.url('/'))
  t.strictSame(await client.askJson({ ...FORGED, $leave: 1 }), { ...FORGED, $leave: 1 })
})
