import t, { type Test } from 'tap'
import { constants, deflateRawSync } from 'node:zlib'
import { randomBytes } from 'node:crypto'
import type { WebsocketContext, WebsocketOptions } from '../../src/index.ts'
import { exhaustBufferPool, KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { frame, openRaw, type RawClient } from '../helpers/raw.ts'
import { startRoute, type App } from '../helpers/server.ts'
import { turns, until } from '../helpers/until.ts'

// Each test fills a connection up to a byte limit, and measures what survives garbage collection.

const LIMIT = 2 * MIB
/** Allows for the objects around the bytes, and for code that is compiled during a test. */
const MAX_RETAINED = 2 * LIMIT

type Context = WebsocketContext<string | Uint8Array, unknown, unknown>

/** A client and the server's side of its connection. */
interface Peer {
  readonly client: RawClient
  readonly ws: Context
}

interface Fixture {
  readonly app: App
  readonly open: () => Promise<Peer>
}

async function start (t: Test, options: WebsocketOptions): Promise<Fixture> {
  let latest: Omit<Peer, 'client'>
  const { app, port } = await startRoute(t, {
    init (_args, ws) {
      latest = { ws: ws as never }
    },
    // Never settles before the connection closes, so the first message stays in use.
    handleIn: (message, _state, ws) => new Promise((resolve) => {
      ws.signal.addEventListener('abort', () => resolve(ws.ok(message)))
    })
  }, options, { level: 'silent' })
  const open = async (): Promise<Peer> => {
    const client = await openRaw(t, port, { compress: true })
    return { client, ...latest }
  }
  return { app, open }
}

/** Stops the client from reading, and fills the kernel's buffers so that later writes queue up. */
async function stall ({ client, ws }: Peer): Promise<void> {
  client.socket.pause()
  const filler = randomBytes(60 * KIB)
  while (ws.bufferedBytes === 0) {
    ws.send(filler)
    await turns()
  }
}

const nextTick = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve))

/** Calls `send` once per tick until a message is dropped, which means that the limit is reached. */
async function sendUntilFull (ws: Context, send: () => void): Promise<void> {
  while (ws.droppedMessages === 0) {
    send()
    exhaustBufferPool()
    await nextTick()
  }
}

function assertBounded (t: Test, retained: number): void {
  t.ok(retained < MAX_RETAINED, `${(retained / MIB).toFixed(1)} MiB are retained`)
}

const SMALL = 'x'.repeat(100)

const SENDERS: Record<string, (ws: Context, app: App) => void> = {
  'small strings': (ws) => ws.send(SMALL),
  'small pooled buffers': (ws) => ws.send(Buffer.from(SMALL)),
  'large views of a much larger buffer': (ws) => ws.send(Buffer.alloc(MIB).subarray(0, 70 * KIB)),
  'single broadcasts': (_ws, app) => app.websock.broadcast('room', SMALL),
  'several broadcasts per tick' (_ws, app) {
    app.websock.broadcast('room', SMALL)
    app.websock.broadcast('room', SMALL)
  }
}

for (const [messages, send] of Object.entries(SENDERS)) {
  void t.test(`maxBufferedBytes bounds the memory of ${messages}`, async (t) => {
    const { app, open } = await start(t, { maxBufferedBytes: LIMIT, slowPeer: 'drop' })
    const slow = await open()
    slow.ws.subscribe('room')
    await stall(slow)
    assertBounded(t, await retainedBy(() => sendUntilFull(slow.ws, () => send(slow.ws, app))))
  })
}

/** Queues messages for a slow client, and drops them above `maxMailboxBytes`. */
const QUEUEING: WebsocketOptions = {
  slowPeer: 'wait',
  infoOverflow: 'drop',
  maxBufferedBytes: KIB,
  maxMailboxBytes: LIMIT,
  maxMailboxLength: 200
}

void t.test('a queued compressed message does not retain its uncompressed form', async (t) => {
  const { open } = await start(t, { ...QUEUEING, compress: true })
  const slow = await open()
  await stall(slow)
  const compressible = 'x'.repeat(100 * KIB)
  assertBounded(t, await retainedBy(() => sendUntilFull(slow.ws, () => slow.ws.send(compressible))))
})

void t.test('a queued broadcast does not retain broadcasts to other clients', async (t) => {
  const { app, open } = await start(t, QUEUEING)
  const slow = await open()
  const fast = await open()
  slow.ws.subscribe('room')
  fast.ws.subscribe('room')
  fast.ws.subscribe('video')
  // Discards what the fast client receives, instead of recording it.
  fast.client.socket.removeAllListeners('data').resume()
  await stall(slow)
  const retained = await retainedBy(async () => {
    while (slow.ws.droppedMessages === 0) {
      app.websock.broadcast('room', SMALL)
      app.websock.broadcast('video', 'x'.repeat(50 * KIB))
      await turns()
    }
  })
  assertBounded(t, retained)
})

void t.test('a queued result does not retain the buffers that its messages view', async (t) => {
  let queued = false
  const views = (): Buffer[] =>
    Array.from({ length: 20 }, () => Buffer.alloc(MIB).subarray(0, 100))
  const large = Buffer.alloc(16 * MIB)
  const { port } = await startRoute(t, {
    handleIn (_message, _state, ws) {
      queued = true
      return ws.push([large, ...views()])
    }
  })
  const client = await openRaw(t, port)
  client.socket.pause()
  const retained = await retainedBy(async () => {
    client.write(frame(1, 'download'))
    await until(() => queued)
  })
  assertBounded(t, retained - large.length)
})

/** Writes bytes, and waits until the server has read them. */
async function deliver ({ client, ws }: Peer, bytes: Buffer): Promise<void> {
  const bytesParsed = (): number => ws.server.websock.stats().routes['/']?.bytesReceived ?? NaN
  const expected = bytesParsed() + bytes.length
  client.write(bytes)
  await until(() => bytesParsed() === expected)
}

const fragment = (opcode: number, size: number): Buffer =>
  frame(opcode, Buffer.alloc(size), { fin: false })

const UPLOADS: Record<string, () => Buffer> = {
  'an incomplete frame': () => frame(2, Buffer.alloc(LIMIT)).subarray(0, -1),
  'thousands of small fragments': () =>
    Buffer.concat([fragment(2, 128), ...Array<Buffer>(16_000).fill(fragment(0, 128))]),
  'a fragment followed by an incomplete one': () =>
    Buffer.concat([fragment(2, LIMIT / 2), fragment(0, LIMIT / 2).subarray(0, -1)]),
  'a compressed message of the maximum size' () {
    const payload = deflateRawSync(Buffer.alloc(LIMIT), { finishFlush: constants.Z_SYNC_FLUSH })
    return frame(2, payload.subarray(0, -4), { rsv: 4 })
  }
}

for (const [upload, build] of Object.entries(UPLOADS)) {
  void t.test(`maxMessageBytes bounds the memory of ${upload}`, async (t) => {
    const { open } = await start(t, { maxMessageBytes: LIMIT, compress: true })
    const peer = await open()
    const bytes = build()
    assertBounded(t, await retainedBy(() => deliver(peer, bytes)))
    t.equal(peer.ws.signal.aborted, false, 'the connection is still open')
    t.ok(bytes.length > 0, 'the upload itself was not collected during the measurement')
  })
}

void t.test('a frame header does not allocate the length that it announces', async (t) => {
  const { open } = await start(t, { maxMessageBytes: 64 * MIB })
  const peer = await open()
  const header = Buffer.from([0x82, 0xff, 0, 0, 0, 0, 0x04, 0, 0, 0, 0, 0, 0, 0])
  assertBounded(t, await retainedBy(() => deliver(peer, header)))
  t.equal(peer.ws.signal.aborted, false, 'the connection is still open')
})
