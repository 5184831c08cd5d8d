// Input that has reached the server's machine survives a reset, although the connection has paused.
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import t, { type Test } from 'tap'
import type { TerminateReason, WebsocketOptions } from '../../src/index.ts'
import { startManual } from '../helpers/manual-link.ts'
import { takeRandomTurns } from '../helpers/one-turn.ts'
import { randomFrom } from '../helpers/random.ts'
import { closeFrame, openRaw, text } from '../helpers/raw.ts'
import { startRoute } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

function numbered (count: number, bytes: number): Buffer[] {
  return Array.from({ length: count }, (_none, index) => text(`${index}`.padEnd(bytes)))
}

/** Starts a route whose first message blocks the mailbox until `database.open()`. */
async function startDevice (t: Test, options: WebsocketOptions = {}) {
  const database = gate()
  const handled: number[] = []
  const reasons: TerminateReason[] = []
  let socket!: Socket
  let ws!: {
    send (message: string): boolean
    pause (): void
    ref: { replace (): Promise<boolean> }
  }
  const server = await startRoute(t, {
    init ({ request }, context) {
      socket = request.raw.socket
      ws = context
    },
    handleIn ({ data }) {
      return handled.push(Number(data)) === 1 ? database.opened : undefined
    },
    terminate (reason) { reasons.push(reason) }
  }, options, { level: 'info' })
  t.teardown(database.open)
  const raw = await openRaw(t, server.port)
  await until(() => socket !== undefined)

  /** Sends numbered messages and `last`. Resolves when the server has read them, or stopped. */
  async function upload (count: number, bytes: number, last = closeFrame(4000)): Promise<void> {
    const all = Buffer.concat([...numbered(count, bytes), last])
    const end = socket.bytesRead + all.length
    raw.write(all)
    await until(() => socket.bytesRead === end || socket.isPaused())
  }

  async function finish () {
    database.open()
    const isLast = ({ msg }: { msg: string }): boolean => msg === 'websocket closed'
    await until(() => server.logs.some(isLast))
    const warnings = server.logs.filter(({ level }) => level === 40).map(({ msg }) => msg)
    t.equal(handled.findIndex((number, index) => number !== index), -1, 'in order')
    return { handled: handled.length, reasons, warnings, summary: server.logs.find(isLast) as any }
  }
  return { raw, socket, ws, logs: server.logs, upload, finish }
}

for (const seed of [undefined, 1, 2]) {
  void t.test(`a burst behind a full mailbox survives a reset (turns: ${seed})`, async (t) => {
    if (seed !== undefined) takeRandomTurns(t, randomFrom(seed), 200)
    const { raw, socket, upload, finish } = await startDevice(t)
    await upload(5000, 150)
    raw.socket.resetAndDestroy()
    await until(() => socket.destroyed)
    const { handled, reasons, warnings } = await finish()
    t.equal(handled, 5000)
    t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: '' }])
    t.strictSame(warnings, [])
  })
}

const skip = process.platform !== 'linux' && 'other systems discard the data at a reset'

void t.test('a burst survives a write that fails before it is read', { skip }, async (t) => {
  const { raw, ws, finish } = await startDevice(t)
  raw.write(Buffer.concat([...numbered(200, 100), closeFrame(4000)]))
  raw.socket.resetAndDestroy()
  ws.send('tick')
  const { handled, reasons, warnings } = await finish()
  t.equal(handled, 200)
  t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: '' }])
  t.strictSame(warnings, [])
})

void t.test('a FIN does not overtake the messages that were read ahead', async (t) => {
  const { raw, socket, upload, finish } = await startDevice(t)
  await upload(5000, 150, Buffer.alloc(0))
  raw.socket.end()
  await until(() => socket.readableEnded)
  const { handled, reasons } = await finish()
  t.equal(handled, 5000)
  t.strictSame(reasons, [{ type: 'remote', code: 1006, reason: '' }])
})

void t.test('ref.replace handles the messages that were read ahead', async (t) => {
  const { raw, socket, ws, upload, finish } = await startDevice(t)
  await upload(5000, 150, Buffer.alloc(0))
  const written = socket.bytesWritten
  const replaced = ws.ref.replace()
  await until(() => socket.bytesWritten > written)
  raw.socket.end(closeFrame(1008))
  const { handled, summary } = await finish()
  t.strictSame([await replaced, handled, summary.messagesUnhandled], [true, 5000, undefined])
  t.hasStrict(summary, { type: 'remote', code: 1008, reason: 'replaced' })
})

void t.test('ref.replace gives false if a pause keeps those messages unread', async (t) => {
  const { socket, ws, upload, finish } = await startDevice(t, { terminateTimeoutMs: 300 })
  await upload(5000, 150)
  ws.pause()
  const written = socket.bytesWritten
  const replaced = ws.ref.replace()
  await until(() => socket.bytesWritten > written)
  const finished = finish()
  t.equal(await replaced, false)
  socket.destroy()
  t.ok((await finished).handled < 5000)
})

void t.test('reading ahead stops at maxMailboxBytes, and loses nothing', async (t) => {
  const { socket, upload, finish } = await startDevice(t, { maxMailboxBytes: 200_000 })
  await upload(3000, 1000)
  await turns()
  t.ok(socket.bytesRead < 2 * 200_000 + 5 * 65_536, `${socket.bytesRead} bytes`)
  const { handled, warnings } = await finish()
  t.equal(handled, 3000)
  t.strictSame(warnings, [])
})

void t.test('a socket that fails with more than that is logged', async (t) => {
  const { socket, upload, finish } = await startDevice(t, { maxMailboxBytes: 200_000 })
  await upload(3000, 1000)
  socket.destroy()
  const { handled, warnings } = await finish()
  t.ok(handled > 390 && handled < 3000)
  t.equal(warnings.length, 1)
  t.match(warnings[0], /^a client has disconnected with more unhandled messages/)
})

void t.test('tiny messages far beyond a full mailbox are counted and logged', async (t) => {
  const { raw, logs, upload, finish } = await startDevice(t)
  await upload(60_000, 5)
  raw.socket.resetAndDestroy()
  await until(() => logs.some(({ level }) => level === 40))
  const { handled, reasons, warnings, summary } = await finish()
  t.ok(handled > 32_768 && handled < 60_000, `${handled} handled`)
  t.equal(summary.messagesUnhandled, 60_000 - handled)
  t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: '' }])
  t.equal(warnings.length, 1)
})

void t.test('every chunk that a paused socket has buffered is parsed when it fails', async (t) => {
  const handled: unknown[] = []
  let socket!: Duplex
  const { client, ws, reasons } = await startManual(t, {}, {
    init ({ request }) { socket = request.raw.socket },
    handleIn ({ data }) { handled.push(data) }
  })
  ws.pause()
  for (const chunk of [text('a'), text('b'), text('c'), closeFrame(4000)]) await client.send(chunk)
  t.strictSame(handled, [])

  socket.destroy()
  await until(() => reasons.length > 0)
  t.strictSame(handled, ['a', 'b', 'c'])
  t.strictSame(reasons, [{ type: 'remote', code: 4000, reason: '' }])
})
