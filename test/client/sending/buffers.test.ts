// The client owns what it keeps: callers may reuse their buffers, and limits bound real memory.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { Decoder, Encoder } from '@msgpack/msgpack'
import t, { type Test } from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import { connect, type Client, type Codec } from '../../../src/client/index.ts'
import { simulate, track, type Fields, type Options } from '../../helpers/client/simulation.ts'
import { KIB, MIB, retainedBy } from '../../helpers/memory.ts'
import { until } from '../../helpers/until.ts'
import { watchCards } from '../calls/procedure-simulation.ts'

type Untyped = Client<{ send: unknown, receive: unknown }>

/** A codec that passes bytes through. */
const raw: Codec = { opcode: 'binary', encode: (data) => data as never, decode: (data) => data }

/** MessagePack with one output buffer, which each call overwrites. */
function reusingCodec (): Codec {
  const encoder = new Encoder()
  return { opcode: 'binary', encode: (message) => encoder.encodeSharedRef(message), decode }
}

function decode (data: Uint8Array): Fields {
  return new Decoder().decode(data) as Fields
}

/** Connects a client to a server that records frames. Compression makes ws write them later. */
async function connectRecorded (t: Test, codec: Codec) {
  const frames: Buffer[] = []
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, perMessageDeflate: true })
  server.on('connection', (socket) => socket.on('message', (data: Buffer) => frames.push(data)))
  await once(server, 'listening')
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = connect(url, { WebSocket, codec, firstWaitMs: 1 })
  const disconnect = (): void => {
    for (const socket of server.clients) socket.terminate()
  }
  t.teardown(() => {
    client.close()
    disconnect()
    server.close()
  })
  return { client, frames, disconnect }
}

/** A client that never connects, so that everything stays in its queue. */
function connectOffline (t: Test, options: Options): Untyped {
  const client = connect(() => new Promise<string>(() => {}), {
    WebSocket, connectTimeoutMs: Infinity, ...options as object
  })
  t.teardown(() => client.close())
  return client
}

for (const status of ['connecting', 'open']) {
  void t.test(`the caller may reuse a buffer that it sent while ${status}`, async (t) => {
    const { client, frames } = await connectRecorded(t, raw)
    if (status === 'open') await until(() => client.getSnapshot().status === 'open')
    const buffer = Buffer.alloc(4 * KIB)
    for (const byte of [1, 2, 3]) client.send(buffer.fill(byte))
    buffer.fill(0)

    await until(() => frames.length === 3)
    t.strictSame(frames.map((frame) => [...new Set(frame)]), [[1], [2], [3]])
  })
}

void t.test('a codec may reuse its output buffer for queued messages', async (t) => {
  const { client, frames } = await connectRecorded(t, reusingCodec())
  for (const n of [1, 2, 3]) client.send({ n })
  await until(() => frames.length === 3)
  t.strictSame(frames.map(decode), [{ n: 1 }, { n: 2 }, { n: 3 }])
})

void t.test('a codec may reuse its output buffer for retried requests', async (t) => {
  const { client, frames, disconnect } = await connectRecorded(t, reusingCodec())
  for (const n of [1, 2]) track(client.request({ n }, { retry: true }))
  await until(() => frames.length === 2)
  disconnect()
  await until(() => frames.length === 4)
  t.strictSame(frames.map((frame) => decode(frame)['n']), [1, 2, 1, 2])
})

void t.test('the caller may reuse a buffer that is nested in the input of a join', async (t) => {
  const { client, frames, disconnect } = await connectRecorded(t, reusingCodec())
  const key = Buffer.from([1, 2])
  watchCards(client, { rooms: [{ key }] })
  key.fill(0)
  await until(() => frames.length === 1)
  disconnect()
  await until(() => frames.length === 2)
  const keys = frames.map((frame) => [...decode(frame)['input'].rooms[0].key])
  t.strictSame(keys, [[1, 2], [1, 2]])
})

void t.test('queue.maxBytes bounds memory for small views of large buffers', async (t) => {
  const client = connectOffline(t, { codec: raw, queue: { maxBytes: MIB } })
  const retained = await retainedBy(() => {
    for (let n = 0; n < 500; n++) client.send(new Uint8Array(64 * KIB).subarray(0, KIB))
  })
  t.ok(retained < 3 * MIB, `${retained} bytes`)
})

void t.test('a queued message or request does not retain its original', async (t) => {
  const client = connectOffline(t, { queue: { maxBytes: MIB } })
  const bulky = (): object => ({ item: { cache: new Uint8Array(64 * KIB), toJSON: () => 1 } })
  const retained = await retainedBy(() => {
    for (let n = 0; n < 250; n++) {
      client.send(bulky())
      track(client.request(bulky(), { retry: true }))
    }
  })
  t.ok(retained < 3 * MIB, `${retained} bytes`)
})

void t.test('queue.maxBytes bounds memory when a second codec is larger', async (t) => {
  const tiny: Codec = { ...raw, encode: () => new Uint8Array(1) }
  const client = connectOffline(t, { codec: { tiny, raw }, queue: { maxBytes: 4 * MIB } })
  const retained = await retainedBy(() => {
    for (let n = 0; n < 500; n++) client.send(new Uint8Array(64 * KIB))
  })
  t.ok(retained < 6 * MIB, `${retained} bytes`)
})

void t.test('iteration.maxBytes bounds the memory of a loop that has stalled', async (t) => {
  const { client, socket } = await simulate(t, { iteration: { maxBytes: 4 * MIB } })
  const iterator = client[Symbol.asyncIterator]()
  void iterator.next()
  const retained = await retainedBy(() => {
    for (let n = 0; n < 500; n++) socket.push({ text: 'x'.repeat(64 * KIB) })
  })
  t.ok(retained > 2 * MIB && retained < 6 * MIB, `${retained} bytes`)
  await iterator.return?.()
})
