import type { Socket } from 'node:net'
import { deflateRawSync, constants } from 'node:zlib'
import t from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { KIB, MIB, retainedBy } from '../../helpers/memory.ts'
import { disableTurns } from '../../helpers/one-turn.ts'
import { binary, frame, openRaw, text } from '../../helpers/raw.ts'
import { startRoute, type Teardown } from '../../helpers/server.ts'
import { gate, until } from '../../helpers/until.ts'

/** Connects a client whose `init` does not return, so that all its frames stay in the mailbox. */
async function connectBlocked (t: Teardown, options: WebsocketOptions) {
  const init = gate()
  const sockets: Socket[] = []
  const server = await startRoute(t, {
    init: async ({ request }, ws) => {
      sockets.push(request.raw.socket)
      ws.subscribe('room')
      await init.opened
    },
    handleIn () {},
    handleControl () {}
  }, { initTimeoutMs: 60_000, closeTimeoutMs: 50, ...options })
  const client = await openRaw(t, server.port, { compress: options.compress === true })
  t.teardown(init.open)
  return { server, client, socket: sockets[0] as Socket }
}

const LARGE_FRAMES = {
  text: text('x'.repeat(20 * KIB)),
  binary: binary(Buffer.alloc(20 * KIB))
}

for (const [kind, bytes] of Object.entries(LARGE_FRAMES)) {
  void t.test(`maxMailboxBytes bounds the memory of queued ${kind} messages`, async (t) => {
    disableTurns(t)
    const { client, socket } = await connectBlocked(t, { maxMailboxBytes: 4 * MIB })
    const flood = Buffer.concat(Array.from({ length: 800 }, () => bytes))
    const retained = await retainedBy(async () => {
      client.write(flood)
      await until(() => socket.isPaused())
    })
    // Once in the mailbox, and once in what is read ahead.
    t.ok(retained > 7 * MIB && retained < 10 * MIB, `${retained} of ${flood.length} bytes retained`)
  })
}

const SMALL_FRAMES = { binary: binary(Buffer.alloc(20)), pong: frame(10, 'x'.repeat(20)) }

for (const [kind, bytes] of Object.entries(SMALL_FRAMES)) {
  void t.test(`a small queued ${kind} frame does not pin the socket read around it`, async (t) => {
    disableTurns(t)
    const { client, socket } = await connectBlocked(t, { maxMailboxBytes: 64 * MIB })
    // The text is copied into a string, so only the small frame could keep the read alive.
    const read = Buffer.concat([text('x'.repeat(30 * KIB)), bytes, text('x'.repeat(30 * KIB))])
    const retained = await retainedBy(async () => {
      for (let n = 0; n < 100; n++) {
        const expected = socket.bytesRead + read.length
        client.write(read)
        await until(() => socket.bytesRead === expected)
      }
    })
    t.ok(retained < 1.4 * 100 * read.length, `${retained} bytes are retained`)
  })
}

void t.test('a small compressed message does not pin the inflate buffer', async (t) => {
  const { server, client } = await connectBlocked(t, { compress: true, maxMailboxLength: 1000 })
  const deflated = deflateRawSync(Buffer.alloc(20), { finishFlush: constants.Z_SYNC_FLUSH })
  const compressed = binary(deflated.subarray(0, -4))
  const RSV1 = 0x40
  compressed.writeUInt8(compressed.readUInt8(0) | RSV1, 0)
  const retained = await retainedBy(async () => {
    client.write(Buffer.concat(Array.from({ length: 1000 }, () => compressed)))
    await until(() => server.app.websock.stats().heldReaders.count === 1)
  })
  t.ok(retained < 2 * MIB, `${retained} bytes are retained`)
})

// The limit and a burst add up to 17 times `maxBufferedBytes`.
const BROADCASTS = [
  { size: 10 * KIB, count: 2000, maxBufferedBytes: 256 * KIB },
  { size: 1, count: 50_000, maxBufferedBytes: 64 * KIB }
]

for (const { size, count, maxBufferedBytes } of BROADCASTS) {
  void t.test(`maxBufferedBytes bounds ${size}-byte broadcasts deferred during init`, async (t) => {
    const { server } = await connectBlocked(t, { maxBufferedBytes })
    const retained = await retainedBy(() => {
      for (let n = 0; n < count; n++) server.app.websock.broadcast('room', 'x'.repeat(size))
    })
    t.ok(retained < 6 * MIB, `${retained} bytes are retained`)
  })
}
