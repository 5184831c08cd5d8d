import { deserialize, serialize } from 'node:v8'
import { deflateSync, inflateSync } from 'node:zlib'
import { Type } from '@fastify/type-provider-typebox'
import { decode, encode } from '@msgpack/msgpack'
import t from 'tap'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { topic, typed, type BinaryCodec, type WebsocketOptions } from '../../src/index.ts'
import { ask, connect, endAfter } from '../helpers/client.ts'
import { startUntyped, type Teardown, type TestServer } from '../helpers/server.ts'

const UNDECODABLE = { code: 1007, reason: 'message cannot be decoded' }

const nestedArrays = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth)
const nestedObjects = (depth: number): string => '{"a":'.repeat(depth) + '0' + '}'.repeat(depth)
const packDeep = (json: string): Uint8Array => encode(JSON.parse(json), { maxDepth: 2000 })

/** Starts a route that echoes each message. */
function startEcho (
  t: Teardown, websocketOptions: WebsocketOptions = {}, schema: object = typed()
): Promise<TestServer> {
  return startUntyped(t, {
    websocketOptions,
    schema: { websocket: { receive: schema, send: schema } },
    websocketHandler: { handleIn: (message, _state, ws) => ws.push([message]) }
  })
}

void t.test('can send 1,000 levels again if the option accepts them', async (t) => {
  const child = { anyOf: [{ $ref: '#' }, { type: 'integer' }] }
  const recursive = { $id: 'tree', type: 'object', properties: { a: child } }
  for (const schema of [typed(), Type.Unknown(), recursive]) {
    const server = await startEcho(t, { maxMessageDepth: 1000 }, schema)
    const client = await connect(t, server.url('/'))
    t.equal(await client.ask(nestedObjects(1000)), nestedObjects(1000))
  }
})

void t.test('closes with 1007 above 256 levels by default', async (t) => {
  const server = await startEcho(t)
  for (const message of [nestedArrays(257), nestedObjects(257), nestedArrays(100_000)]) {
    t.strictSame(await endAfter(t, server.url('/'), message), UNDECODABLE)
  }
})

void t.test('does not count siblings, or brackets in strings', async (t) => {
  const server = await startEcho(t, { maxMessageDepth: 2 })
  const client = await connect(t, server.url('/'))
  const message = '[[],[],{"text":"[[[{{{"},{}]'
  t.equal(await client.ask(message), message)
})

void t.test('passes a message that is too deep to handleInvalid, with the cause', async (t) => {
  const server = await startUntyped(t, {
    websocketOptions: { maxMessageDepth: 2 },
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      handleIn () {},
      handleInvalid: ({ kind, error }, _state, ws) => ws.push({ kind, cause: error.cause.message })
    }
  })
  const client = await connect(t, server.url('/'))
  t.strictSame(await client.askJson('[[[]]]'), {
    kind: 'undecodable',
    cause: 'a message is nested more than 2 levels deep (maxMessageDepth)'
  })
})

void t.test('relays 1,000 levels through topics, also to another node', async (t) => {
  const network = new MemoryNetwork()
  const kept = topic<{ Message: object }>('kept', { keep: { messages: 5, ms: 60_000 } })
  const startNode = (): Promise<TestServer> => startUntyped(t, {
    websocketOptions: { maxMessageDepth: 1000 },
    schema: { websocket: { receive: typed(), send: Type.Unknown(), info: Type.Unknown() } },
    websocketHandler: {
      async init (_args, ws) {
        ws.subscribe('infos')
        await ws.follow(kept)
        return ws.push('ready')
      },
      async handleIn (data, _state, ws) {
        // The date makes the engine use its tagged format.
        ws.publish('infos', { data, at: new Date(0) })
        await ws.server.websock.broadcast(kept, { data })
      },
      handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push(info)
    }
  }, { websock: { engine: network.createEngine() } })
  const sender = await connect(t, (await startNode()).url('/'))
  const receiver = await connect(t, (await startNode()).url('/'))
  await Promise.all([sender.next(), receiver.next()])

  sender.send(nestedObjects(1000))
  t.match(await receiver.next(), nestedObjects(1000))
  t.match(await receiver.next(), nestedObjects(1000))
})

void t.test('replays a stored message that is deeper than the limit', async (t) => {
  const kept = topic<{ Message: object }>('kept', { keep: { messages: 5, ms: 60_000 } })
  const { app, url } = await startUntyped(t, {
    schema: { websocket: { send: Type.Unknown() } },
    websocketHandler: { async init (_args, ws) { await ws.follow(kept, undefined, { last: 1 }) } }
  }, { websock: { engine: new MemoryNetwork({ log: true }).createEngine() } })
  await app.websock.broadcast(kept, { data: JSON.parse(nestedObjects(1000)), at: new Date(0) })
  t.match(await (await connect(t, url('/'))).next(), nestedObjects(1000))
})

void t.test('limits the messages of a codec, even in a tiny compressed frame', async (t) => {
  const codec: BinaryCodec = {
    opcode: 'binary',
    encode: (message) => deflateSync(JSON.stringify(message)),
    decode: (data) => JSON.parse(inflateSync(data).toString())
  }
  const server = await startEcho(t, { codec })
  t.strictSame(await endAfter(t, server.url('/'), deflateSync(nestedArrays(257))), UNDECODABLE)
})

void t.test('limits each message of decodeAll', async (t) => {
  const decodeAll = (text: string): unknown[] => text.split('\n').map((line) => JSON.parse(line))
  const codec = { opcode: 'text', encode: JSON.stringify, decodeAll } as const
  const server = await startEcho(t, { codec, maxMessageDepth: 2 })
  const client = await connect(t, server.url('/'))
  t.equal(await client.ask('[[]]\n[]'), '[[]]')
  client.send('[]\n[[[]]]')
  t.strictSame(await client.closed, UNDECODABLE)
})

void t.test('counts maps and sets, but not cycles', async (t) => {
  const codec: BinaryCodec = { opcode: 'binary', encode: serialize, decode: deserialize }
  const server = await startEcho(t, { codec, maxMessageDepth: 50 })
  let deep: unknown = 0
  for (let level = 0; level < 26; level++) deep = new Map([['key', new Set([deep])]])
  t.strictSame(await endAfter(t, server.url('/'), serialize(deep)), UNDECODABLE)

  const cycle: unknown[] = []
  cycle.push(cycle, cycle)
  const client = await connect(t, server.url('/'))
  t.equal(deserialize(await client.ask(serialize(cycle)) as Buffer).length, 2)
})

void t.test('rejects a message that the encoder of any codec could not send again', async (t) => {
  const json = { opcode: 'text', encode: JSON.stringify, decode: JSON.parse } as const
  // This encoder stops at 100 levels.
  const msgpack = { opcode: 'binary', encode, decode } as const
  const server = await startEcho(t, { codec: { json, msgpack } })
  const packed = await connect(t, server.url('/'), { protocols: ['msgpack'] })
  const accepted = Buffer.from(packDeep(nestedArrays(90)))
  t.strictSame(await packed.ask(accepted), accepted)
  packed.send(packDeep(nestedArrays(101)))
  t.strictSame(await packed.closed, UNDECODABLE)

  const plain = await connect(t, server.url('/'), { protocols: ['json'] })
  plain.send(nestedArrays(101))
  t.strictSame(await plain.closed, UNDECODABLE)
})

void t.test('does not accept an answer that is too deep', async (t) => {
  const server = await startUntyped(t, {
    websocketOptions: { maxMessageDepth: 2 },
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      init (_args, ws) { ws.run(async () => { ws.send(await ws.ask({})) }) },
      handleIn () {}
    }
  })
  const client = await connect(t, server.url('/'))
  const { ref } = await client.nextJson<{ ref: string }>()
  client.send({ ref, data: [[]] })
  t.strictSame(await client.closed, UNDECODABLE)
})

/** Like a message of protobufjs, it inherits an enumerable reference to its schema. */
class Message {
  static schemaReads = 0
  readonly child: Message | undefined

  constructor (child: Message | undefined) {
    this.child = child
  }
}

Object.defineProperty(Message.prototype, '$type', {
  enumerable: true,
  get () {
    Message.schemaReads++
    return { fields: {} }
  }
})

function nest (depth: number): Message {
  return new Message(depth > 1 ? nest(depth - 1) : undefined)
}

/** Starts a route whose codec decodes a number as a message of that depth. */
function start (t: Teardown): Promise<TestServer> {
  const codec = { opcode: 'text', encode: String, decode: (text: string) => nest(+text) } as const
  return startUntyped(t, {
    websocketOptions: { codec, maxMessageDepth: 10 },
    schema: { websocket: { receive: typed() } },
    websocketHandler: { handleIn: (_message, _state, ws) => ws.push('accepted') }
  })
}

void t.test('the depth check ignores what a decoded message inherits', async (t) => {
  const server = await start(t)
  t.equal(await ask(t, server.url('/'), '10'), 'accepted')
  t.equal(Message.schemaReads, 0)
})

void t.test('the depth check follows the own properties of class instances', async (t) => {
  const server = await start(t)
  t.equal((await endAfter(t, server.url('/'), '11')).code, 1007)
})
