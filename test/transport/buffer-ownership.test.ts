import { randomBytes } from 'node:crypto'
import t, { type Test } from 'tap'
import { decode, encode } from '@msgpack/msgpack'
import { Type } from '@fastify/type-provider-typebox'
import {
  pingFrame, topic, typed, type BinaryCodec, type WebsocketOptions
} from '../../src/index.ts'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import { Client, connect, type Data } from '../helpers/client.ts'
import { KIB, MIB } from '../helpers/memory.ts'
import {
  HTTPS, startRoute, startServer, startUntyped, type Handler, type TestServer
} from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

// Once a sending call has returned, or a result has been applied, the caller may reuse its buffer.
// Each test overwrites one buffer again and again, and checks what the client receives.

/** Larger than a write batch, so that the frame gets a write of its own. */
const LARGE = 80 * KIB
/** This many large messages exceed the kernel's buffers, so the later writes are deferred. */
const COUNT = 100
const ROOMY: WebsocketOptions = { maxBufferedBytes: 64 * MIB }
const NOISE = randomBytes(LARGE)

/** One buffer that holds one numbered message after another. */
class ReusedBuffer {
  readonly bytes: Buffer
  #next = 0

  constructor (size: number) {
    this.bytes = Buffer.from(NOISE.subarray(0, size))
  }

  /** Overwrites the buffer with the next message. */
  refill (): Buffer {
    const number = this.#next++
    this.bytes[0] = number
    this.bytes[this.bytes.length - 1] = number
    return this.bytes
  }
}

/** Asserts that the client receives the first `count` messages of a `ReusedBuffer`. */
async function assertIntact (t: Test, client: Client, size: number, count = COUNT): Promise<void> {
  const expected = new ReusedBuffer(size)
  const corrupted: number[] = []
  for (let number = 0; number < count; number++) {
    if (!expected.refill().equals(await client.next() as Buffer)) corrupted.push(number)
  }
  t.strictSame(corrupted, [], 'no message is corrupted')
}

function repeat (action: () => unknown): void {
  for (let number = 0; number < COUNT; number++) action()
}

/** Each handler sends COUNT messages from one buffer as soon as a client connects. */
const SENDERS: Record<string, (buffer: ReusedBuffer) => Handler> = {
  'ws.send': (buffer) => ({
    init: (_args, ws) => repeat(() => ws.send(buffer.refill()))
  }),
  'ws.push': (buffer) => ({
    init: (_args, ws) => repeat(() => ws.post('next')),
    handleInfo: (_info, _state, ws) => ws.push(buffer.refill())
  }),
  'ws.send in a task that has just started': (buffer) => ({
    init (_args, ws) {
      ws.run(() => repeat(() => ws.send(buffer.refill())))
    }
  }),
  'ws.send in a task that awaits ws.drained': (buffer) => ({
    init (_args, ws) {
      ws.run(async () => {
        for (let number = 0; number < COUNT; number++) {
          ws.send(buffer.refill())
          await ws.drained()
        }
      })
    }
  }),
  'a broadcast': (buffer) => ({
    init (_args, ws) {
      ws.subscribe('room')
      ws.post('start')
    },
    handleInfo: (_info, _state, ws) =>
      repeat(() => ws.server.websock.broadcast('room', buffer.refill()))
  }),
  'a broadcast that is held until the subscribing callback returns': (buffer) => ({
    init (_args, ws) {
      ws.subscribe('room')
      repeat(() => ws.server.websock.broadcast('room', buffer.refill()))
    }
  })
}

for (const [call, handlerFor] of Object.entries(SENDERS)) {
  for (const size of [100, LARGE]) {
    void t.test(`a buffer of ${size} bytes can be reused after ${call}`, async (t) => {
      const server = await startRoute(t, handlerFor(new ReusedBuffer(size)), ROOMY)
      await assertIntact(t, await connect(t, server.url('/')), size)
    })
  }
}

/** Sends COUNT large messages from one buffer whenever the client sends a message. */
function sendOnRequest (): Handler {
  const buffer = new ReusedBuffer(LARGE)
  return { handleIn: (_message, _state, ws) => repeat(() => ws.send(buffer.refill())) }
}

void t.test('a buffer can be reused on a TLS connection', async (t) => {
  const server = await startRoute(t, sendOnRequest(), ROOMY, { fastify: { https: HTTPS } as never })
  const client = await connect(t, `wss://127.0.0.1:${server.port}/`, { rejectUnauthorized: false })
  client.send('start')
  await assertIntact(t, client, LARGE)
})

void t.test('a buffer can be reused on a compressed connection', async (t) => {
  const server = await startRoute(t, sendOnRequest(), { ...ROOMY, compress: true })
  const client = await connect(t, server.url('/'), { perMessageDeflate: true })
  t.equal(client.socket.extensions, 'permessage-deflate')
  client.send('start')
  await assertIntact(t, client, LARGE)
})

void t.test('a buffer can be reused on a connection of injectWS', async (t) => {
  const server = await startRoute(t, sendOnRequest(), ROOMY)
  const client = new Client(await server.app.injectWS('/'))
  client.send('start')
  await assertIntact(t, client, LARGE)
  client.socket.terminate()
})

void t.test("a buffer can be reused while slowPeer: 'wait' queues its message", async (t) => {
  const options = { slowPeer: 'wait', maxBufferedBytes: KIB, maxMailboxBytes: 64 * MIB } as const
  const server = await startRoute(t, sendOnRequest(), options)
  const client = await connect(t, server.url('/'))
  client.send('start')
  await assertIntact(t, client, LARGE)
})

void t.test('a buffer can be reused after ws.broadcast', async (t) => {
  const buffer = new ReusedBuffer(LARGE)
  const server = await startRoute(t, {
    init: (_args, ws) => ws.subscribe('room'),
    handleIn: (_message, _state, ws) => repeat(() => ws.broadcast('room', buffer.refill()))
  }, ROOMY)
  const receiver = await connect(t, server.url('/'))
  const sender = await connect(t, server.url('/'))
  sender.send('start')
  await assertIntact(t, receiver, LARGE)
})

/** Builds COUNT separate messages, and overwrites them once the current result has been applied. */
function messagesToOverwrite (): Buffer[] {
  const buffer = new ReusedBuffer(LARGE)
  const messages = Array.from({ length: COUNT }, () => Buffer.from(buffer.refill()))
  process.nextTick(() => {
    for (const message of messages) message.fill(0xff)
  })
  return messages
}

for (const slowPeer of ['close', 'drop', 'wait'] as const) {
  void t.test(`the buffers of a large result can be reused (slowPeer: ${slowPeer})`, async (t) => {
    const server = await startRoute(t, {
      handleIn: (_message, _state, ws) => ws.push(messagesToOverwrite())
    }, { slowPeer })
    const client = await connect(t, server.url('/'))
    client.send('start')
    await assertIntact(t, client, LARGE)
  })
}

void t.test('the buffers of the final messages of ws.stop can be reused', async (t) => {
  const server = await startRoute(t, {
    handleIn: (_message, _state, ws) => ws.stop('normal', 1000, messagesToOverwrite())
  })
  const client = await connect(t, server.url('/'))
  client.send('start')
  await assertIntact(t, client, LARGE)
})

/** Queues two pings from one buffer behind a large result. Returns the received payloads. */
async function pingBehindLargeResult (t: Test, options: WebsocketOptions): Promise<string[]> {
  const payload = Buffer.alloc(5)
  const server = await startRoute(t, {
    handleIn (_message, _state, ws) {
      payload.write('first')
      process.nextTick(() => {
        payload.write('later')
        ws.send(pingFrame(payload))
        payload.fill(0)
      })
      return ws.push([...messagesToOverwrite(), pingFrame(payload)])
    }
  }, options)
  const client = await connect(t, server.url('/'), { perMessageDeflate: true })
  const pings: string[] = []
  client.socket.on('ping', (data) => pings.push(data.toString()))
  client.send('start')
  await until(() => pings.length === 2 || client.socket.readyState !== client.socket.OPEN)
  return pings
}

void t.test('the payload of a queued ping can be reused', async (t) => {
  t.strictSame(await pingBehindLargeResult(t, {}), ['first', 'later'])
})

void t.test('a queued ping is not compressed', async (t) => {
  t.strictSame(await pingBehindLargeResult(t, { compress: { threshold: 1 } }), ['first', 'later'])
})

/** A JSON codec that returns a view of the same output buffer from every call. */
function reusingCodec (): BinaryCodec {
  const output = Buffer.alloc(2 * LARGE)
  return {
    opcode: 'binary',
    decode: (data) => JSON.parse(Buffer.from(data).toString()) as unknown,
    encode: (message) => output.subarray(0, output.write(JSON.stringify(message)))
  }
}

const NUMBERS = Array.from({ length: COUNT }, (_none, number) => number)
const PADDING = 'x'.repeat(LARGE)
const numbered = (number: number): object => ({ number, padding: PADDING })
const numberOf = (data: Data): unknown => JSON.parse(data.toString()).number

/** Each callback sends the messages 0 to COUNT - 1 through the route's codec. */
const CODEC_SENDERS: Record<string, (ws: any) => unknown> = {
  'separate ws.send calls' (ws) {
    for (const number of NUMBERS) ws.send(numbered(number))
  },
  'an array passed to ws.send' (ws) {
    ws.send(NUMBERS.map(numbered))
  },
  'an array passed to ws.push': (ws) => ws.push(NUMBERS.map(numbered)),
  'an array passed to ws.stop': (ws) => ws.stop('normal', 1000, NUMBERS.map(numbered)),
  'a task' (ws) {
    ws.run(() => {
      for (const number of NUMBERS) ws.send(numbered(number))
    })
  },
  broadcasts (ws) {
    for (const number of NUMBERS) ws.server.websock.broadcast('room', numbered(number))
  },
  'ws.ask' (ws) {
    // The client never responds, so each request rejects when the connection closes.
    void Promise.allSettled(NUMBERS.map((number) => ws.ask(numbered(number))))
  }
}

for (const [sender, send] of Object.entries(CODEC_SENDERS)) {
  void t.test(`a codec may reuse its output buffer for ${sender}`, async (t) => {
    const server = await startUntyped(t, {
      schema: {
        websocket: {
          receive: Type.Object({}),
          send: Type.Object({ number: Type.Integer(), padding: Type.String() })
        }
      },
      websocketOptions: { ...ROOMY, codec: reusingCodec(), maxTasks: COUNT },
      websocketHandler: {
        init: (_args, ws) => ws.subscribe('room'),
        handleIn: (_message, _state, ws) => send(ws)
      }
    })
    const client = await connect(t, server.url('/'))
    client.send(Buffer.from('{}'))
    await until(() => client.received.length === COUNT)
    t.strictSame(client.received.map(numberOf), NUMBERS)
  })
}

void t.test('a buffer inside a kept broadcast can be reused before it is replayed', async (t) => {
  const room = topic('room', { keep: { messages: COUNT, ms: 60_000 } })
  const server = await startUntyped(t, {
    schema: { websocket: { send: typed() } },
    websocketOptions: { codec: { opcode: 'binary', encode, decode } },
    websocketHandler: {
      async init (_args, ws) {
        await ws.follow(room, undefined, { last: COUNT })
      }
    }
  })
  const buffer = Buffer.alloc(1)
  await Promise.all(NUMBERS.map((number) =>
    server.app.websock.broadcast(room, { bytes: buffer.fill(number) })))
  const client = await connect(t, server.url('/'))
  await until(() => client.received.length === COUNT)
  const messages = client.received.map((data) => decode(data as Buffer) as { bytes: Uint8Array })
  t.strictSame(messages.map(({ bytes }) => bytes[0]), NUMBERS)
})

/** Starts two nodes that share a broker, and connects a subscriber of `room` to the second. */
async function subscribeOnOtherNode (t: Test): Promise<{ origin: TestServer, client: Client }> {
  const network = new MemoryNetwork()
  const origin = await startServer(t, () => {}, { websock: { engine: network.createEngine() } })
  const other = await startRoute(t, {
    async init (_args, ws) {
      ws.subscribe('room')
      await ws.subscriptionReady('room')
      return ws.push('ready')
    },
    handleInfo: (info, _state, ws) => ws.push(info as Uint8Array)
  }, ROOMY, { websock: { engine: network.createEngine() } })
  const client = await connect(t, other.url('/'))
  await client.next()
  return { origin, client }
}

void t.test('a buffer can be reused after a broadcast to another node', async (t) => {
  const { origin, client } = await subscribeOnOtherNode(t)
  const buffer = new ReusedBuffer(100)
  repeat(() => origin.app.websock.broadcast('room', buffer.refill()))
  await assertIntact(t, client, 100)
})

void t.test('a buffer can be reused after an info is published to another node', async (t) => {
  const { origin, client } = await subscribeOnOtherNode(t)
  const buffer = new ReusedBuffer(100)
  repeat(() => origin.app.websock.publish('room', buffer.refill()))
  await assertIntact(t, client, 100)
})
