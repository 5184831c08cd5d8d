// Large messages are compressed in the thread pool, which must not change what a client receives.
import { createHook } from 'node:async_hooks'
import { createCipheriv } from 'node:crypto'
import type { Socket } from 'node:net'
import t from 'tap'
import type { TerminateReason, WebsocketContext, WebsocketOptions } from '../../src/index.ts'
import { TEXT_PING } from '../../src/wire/text-ping.ts'
import { connect, type Client, type Data } from '../helpers/client.ts'
import { KIB } from '../helpers/memory.ts'
import { FUZZ_SEED, pick, randomFrom } from '../helpers/random.ts'
import { startRoute, type Teardown } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

type Context = WebsocketContext<string | Uint8Array, unknown, unknown>

interface Peer {
  readonly client: Client
  readonly ws: Context
  readonly socket: Socket
}

const POLICIES = ['close', 'drop', 'wait'] as const
const SIZES = [10, 300, 2 * KIB, 20 * KIB, 70 * KIB, 300 * KIB]

const textOf = (label: string | number, length = 200 * KIB): string =>
  `${label} `.padEnd(length, 'compressible ')

/** Returns bytes that do not compress. */
function noiseOf (length: number): Buffer {
  const key = Buffer.alloc(16)
  return createCipheriv('aes-128-ctr', key, key).update(Buffer.alloc(length))
}

/** Starts a compressed route. An info is an array of messages, which it returns as its result. */
async function start (t: Teardown, options: WebsocketOptions = {}) {
  let latest: Omit<Peer, 'client'>
  const seen = { bufferedAtResults: [] as number[], reasons: [] as TerminateReason[] }
  let onResult = (): void => {}
  const server = await startRoute(t, {
    init ({ request }, ws) {
      latest = { ws: ws as never, socket: request.raw.socket }
      ws.subscribe('all')
    },
    handleInfo (messages, _state, ws) {
      seen.bufferedAtResults.push(ws.bufferedBytes)
      onResult()
      return ws.push(messages as Data[])
    },
    terminate (reason) { seen.reasons.push(reason) }
  }, { compress: true, closeTimeoutMs: 200, ...options })
  const open = async (): Promise<Peer> => {
    const client = await connect(t, server.url('/'), { perMessageDeflate: true })
    return { client, ...latest }
  }
  /** Resolves directly after the result has been applied, before any compression can finish. */
  const push = (ws: Context, messages: string[]): Promise<void> => new Promise((resolve) => {
    onResult = resolve
    ws.post(messages)
  })
  return { app: server.app, seen, open, push }
}

/** Counts the compressions that start during a call. */
function countCompressions (call: () => void): number {
  let count = 0
  const hook = createHook({ init (_id, type) { if (type === 'ZLIB') count++ } }).enable()
  call()
  hook.disable()
  return count
}

/** Waits for the messages, and returns the index of the first wrong one, or -1. */
async function findWrong (client: Client, expected: readonly Data[]): Promise<number> {
  for (const [index, message] of expected.entries()) {
    if (!Buffer.from(await client.next()).equals(Buffer.from(message))) return index
  }
  return -1
}

void t.test('large messages to many clients are not compressed during the calls', async (t) => {
  const { open } = await start(t)
  const peers: Peer[] = []
  for (let n = 0; n < 8; n++) peers.push(await open())
  const started = countCompressions(() => {
    for (const [n, { ws }] of peers.entries()) ws.send(textOf(n))
  })
  t.equal(started, 2, 'only the jobs that the pool runs concurrently')
  for (const [n, { client, socket }] of peers.entries()) {
    t.equal(await findWrong(client, [textOf(n)]), -1)
    t.ok(socket.bytesWritten < 4 * KIB, 'it was compressed')
  }
})

void t.test('a broadcast behind pending messages is compressed once', async (t) => {
  const { app, open } = await start(t)
  const peers = [await open(), await open(), await open()]
  for (const { ws } of peers) ws.send(textOf('own'))
  t.equal(countCompressions(() => app.websock.broadcast('all', textOf('shared'))), 1)
  for (const { client } of peers) {
    t.equal(await findWrong(client, [textOf('own'), textOf('shared')]), -1)
  }
})

for (const slowPeer of POLICIES) {
  void t.test(`messages of every kind and size keep their order: ${slowPeer}`, async (t) => {
    const random = randomFrom(FUZZ_SEED)
    const { app, seen, open, push } = await start(t, { slowPeer, maxBufferedBytes: 256 * KIB })
    const { client, ws } = await open()
    const expected: string[] = []
    const create = (): string => {
      const text = textOf(expected.length, pick(random, SIZES))
      expected.push(text)
      return text
    }
    for (let step = 0; step < 60; step++) {
      const action = random(8)
      if (action < 3) ws.send(create())
      else if (action < 5) app.websock.broadcast('all', create())
      else if (action < 6) await ws.drained()
      else await push(ws, [create(), create(), create()])
    }
    t.equal(await findWrong(client, expected), -1)
    t.strictSame(seen.reasons, [])
  })

  void t.test(`the limit applies to the compressed size: ${slowPeer}`, async (t) => {
    const limits = { maxBufferedBytes: 256 * KIB, maxMailboxLength: 2 }
    const { app, seen, open, push } = await start(t, { slowPeer, ...limits })
    const { client, ws } = await open()
    const result = Array.from({ length: 6 }, (_none, n) => textOf(`result ${n}`))
    const later = Array.from({ length: 6 }, (_none, n) => textOf(`later ${n}`))
    await push(ws, result)
    for (const text of later) app.websock.broadcast('all', text)
    for (const text of later) t.equal(ws.send(text), true)
    t.equal(await findWrong(client, [...result, ...later, ...later]), -1)
    t.strictSame(seen.reasons, [])
  })
}

void t.test('buffers can be reused while a message waits for its compression', async (t) => {
  const { open } = await start(t)
  const [first, second] = [await open(), await open()]
  const [large, small] = [Buffer.alloc(100 * KIB), Buffer.alloc(10)]
  const expected: Buffer[] = []
  for (let round = 1; round <= 4; round++) {
    for (const buffer of [large, small]) {
      first.ws.send(buffer.fill(round))
      expected.push(Buffer.from(buffer))
      // This overwrites the memory in which the first connection's frames were batched.
      second.ws.send(small.fill(0xff))
    }
  }
  large.fill(0)
  t.equal(await findWrong(first.client, expected), -1)
})

void t.test('a close frame follows the messages that are being compressed', async (t) => {
  const { open } = await start(t, { closeTimeoutMs: 5000 })
  const { client, ws } = await open()
  ws.send([textOf(1), 'between', textOf(2)])
  ws.close(4000)
  t.equal(await findWrong(client, [textOf(1), 'between', textOf(2)]), -1)
  t.equal((await client.closed).code, 4000)
})

void t.test('a large compressed message is announced to a client that pings', async (t) => {
  const { open } = await start(t)
  const { client, ws } = await open()
  t.equal(await client.ask(TEXT_PING), TEXT_PING)
  ws.send([noiseOf(100 * KIB), 'last'])
  await until(() => client.received.includes('last'))
  const [, ...announcement] = client.received.slice(0, -2)
  t.strictSame(new Set(announcement), new Set([TEXT_PING]))
  t.equal(client.received.at(-2)?.length, 100 * KIB)
})

void t.test('ws.drained() does not wait for the thread pool', async (t) => {
  const { open } = await start(t)
  const { ws } = await open()
  ws.send([textOf(1), textOf(2), textOf(3)])
  const started = countCompressions(() => { void ws.drained() })
  t.equal(started, 3, 'the main thread has compressed the pending messages')
})

void t.test('a client that does not read is closed at its limit', async (t) => {
  const { seen, open } = await start(t, { maxBufferedBytes: 256 * KIB })
  const { client, ws } = await open()
  const noise = noiseOf(100 * KIB)
  client.socket.pause()
  let mostBuffered = 0
  while (ws.send(noise)) {
    mostBuffered = Math.max(mostBuffered, ws.bufferedBytes)
    await turns()
  }
  // One message can cross the limit of the socket, of the backlog and of the burst.
  t.ok(mostBuffered < (18 * 256 + 3 * 101) * KIB, `${mostBuffered} bytes were buffered`)
  await until(() => seen.reasons.length > 0)
  t.match(seen.reasons, [{ type: 'error', code: 1013 }])
})

void t.test('large results do not pile up uncompressed', async (t) => {
  const { seen, open } = await start(t, { maxBufferedBytes: 256 * KIB })
  const { client, ws } = await open()
  const results = Array.from({ length: 5 }, (_none, n) => textOf(n, 300 * KIB))
  for (const text of results) ws.post([text])
  t.equal(await findWrong(client, results), -1)
  t.ok(Math.max(...seen.bufferedAtResults) < 8 * KIB, 'only compressed bytes were buffered')
})

void t.test('a disconnect during the compression affects no other client', async (t) => {
  const { seen, open } = await start(t)
  const [leaving, staying] = [await open(), await open()]
  leaving.ws.send([textOf(1), textOf(2), textOf(3)])
  staying.ws.send(textOf('staying'))
  leaving.socket.destroy()
  t.equal(await findWrong(staying.client, [textOf('staying')]), -1)
  await until(() => seen.reasons.length > 0)
  t.match(seen.reasons, [{ type: 'remote', code: 1006 }])
})
