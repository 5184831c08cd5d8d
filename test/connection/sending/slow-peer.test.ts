import t, { type Test } from 'tap'
import type { TerminateReason, WebsocketOptions } from '../../../src/index.ts'
import { connect } from '../../helpers/client.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { frame, openRaw, text, type RawClient } from '../../helpers/raw.ts'
import { startRoute, type Teardown, type TestServer } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

const KIB = 1024
const CHUNK = 64 * KIB
// More bytes than any kernel buffers for a peer that does not read.
const CHUNKS = 400

/**
 * Starts an echo server that responds to `flood` with CHUNKS chunks. It posts infos to itself, so
 * that each chunk is a separate result.
 */
async function startFlood (t: Teardown, options: WebsocketOptions) {
  const chunk = Buffer.alloc(CHUNK, 'x')
  const server = await startRoute(t, {
    handleIn (message, _state, ws) {
      if (message.data === 'flood') ws.post(1)
      else return ws.push(message)
    },
    handleInfo (n, _state, ws) {
      flood.handled++
      flood.peakBuffered = Math.max(flood.peakBuffered, ws.bufferedBytes)
      if ((n as number) < CHUNKS) ws.post((n as number) + 1)
      return ws.push(chunk)
    },
    terminate (reason, _state, ws) { flood.ends.push({ reason, dropped: ws.droppedMessages }) }
  }, { closeTimeoutMs: 200, heartbeatIntervalMs: 0, ...options })
  const ends: Array<{ reason: TerminateReason, dropped: number }> = []
  const flood = { ...server, ends, peakBuffered: 0, handled: 0 }
  return flood
}
type Flood = Awaited<ReturnType<typeof startFlood>>

async function openPaused (t: Teardown, server: TestServer, sent = ''): Promise<RawClient> {
  const raw = await openRaw(t, server.port)
  raw.socket.pause()
  return sent === '' ? raw : raw.write(text(sent))
}

type Asserting = Teardown & { equal: (found: unknown, wanted: unknown) => unknown }

async function checkBystander (t: Asserting, server: TestServer): Promise<void> {
  const bystander = await connect(t, server.url('/'))
  for (let i = 0; i < 20; i++) t.equal(await bystander.ask(`still here ${i}`), `still here ${i}`)
}

async function untilHandlingStops (t: Asserting, server: Flood): Promise<void> {
  for (let before = -1; server.handled > before;) {
    before = server.handled
    await checkBystander(t, server)
  }
}

void t.test('drop: messages above maxBufferedBytes are dropped and counted', async (t) => {
  const server = await startFlood(t, { maxBufferedBytes: 256 * KIB, slowPeer: 'drop' })
  const raw = await openPaused(t, server, 'flood')
  while (server.handled < CHUNKS) await checkBystander(t, server)
  raw.socket.resume()
  // These messages are dropped too, until enough bytes have been read.
  let lasts = 0
  for (; raw.frames().at(-1)?.payload.toString() !== 'last'; lasts++) {
    raw.write(text('last'))
    await checkBystander(t, server)
  }
  const frames = raw.frames().map(({ payload }) => payload)
  const chunks = frames.filter(({ length }) => length === CHUNK).length
  t.equal(frames.length - chunks, frames.filter((one) => one.toString() === 'last').length)
  raw.socket.destroy()
  await server.app.close()
  const dropped = Math.max(...server.ends.map((end) => end.dropped))
  t.ok(dropped > 0)
  const all = chunks + dropped
  t.ok(all >= CHUNKS && all <= CHUNKS + lasts, 'each chunk has arrived or was counted')
  t.ok(server.peakBuffered <= 256 * KIB + CHUNK + 16, `${server.peakBuffered} bytes buffered`)
})

void t.test('wait: the mailbox waits until the peer reads, and no message is lost', async (t) => {
  const server = await startFlood(t, { maxBufferedBytes: 256 * KIB, slowPeer: 'wait' })
  const raw = await openPaused(t, server, 'flood')
  await untilHandlingStops(t, server)
  t.ok(server.handled < CHUNKS, `it waits at ${server.handled} of ${CHUNKS}`)
  raw.socket.resume()
  await raw.until((client) => client.frames().length === CHUNKS)
  t.ok(server.peakBuffered <= 256 * KIB + CHUNK + 16, `${server.peakBuffered} bytes buffered`)
  raw.write(text('last'))
  await raw.until((client) => client.frames().at(-1)?.payload.toString() === 'last')
})

void t.test('wait: a disconnect or shutdown ends the wait immediately', async (t) => {
  for (const how of ['peer', 'server'] as const) {
    const options = { maxBufferedBytes: 1, slowPeer: 'wait', terminateTimeoutMs: 60_000 } as const
    const server = await startFlood(t, options)
    const raw = await openPaused(t, server, 'flood')
    await untilHandlingStops(t, server)
    if (how === 'peer') raw.socket.resetAndDestroy()
    await server.app.close()
    t.match(server.ends.at(-1)?.reason.type, how === 'peer' ? /remote|shutdown/ : 'shutdown')
    t.strictSame(server.logs, [], 'no callback exceeded its time')
  }
})

void t.test('wait: delivery resumes even if the last buffered frame is a pong', async (t) => {
  const much = 'x'.repeat(12 * 1024 * KIB)
  const server = await startRoute(t, {
    handleIn: ({ data }, _state, ws) => ws.push(data === 'much' ? much : data)
  }, { slowPeer: 'wait', maxBufferedBytes: 1000, heartbeatIntervalMs: 0 })
  const raw = await openPaused(t, server)
  // Two rounds exceed the limit of unread pongs, unless the count is reset in between.
  for (const round of [1, 2]) {
    raw.socket.pause()
    const pings = Array.from({ length: 900 }, () => frame(9, 'p'.repeat(125)))
    raw.write(Buffer.concat([text('much'), ...pings, text('one'), text(`two ${round}`)]))
    await checkBystander(t, server)
    raw.socket.resume()
    await raw.until((client) => client.frames().at(-1)?.payload.toString() === `two ${round}`)
  }
  const texts = raw.frames().filter(({ opcode }) => opcode === 1)
  t.strictSame(texts.map(({ payload }) => payload.length), [much.length, 3, 5, much.length, 3, 5])
  t.equal(raw.frames().filter(({ opcode }) => opcode === 10).length, 1800)
})

for (const slowPeer of ['wait', 'drop'] as const) {
  const fate = slowPeer === 'wait' ? 'are queued, up to the mailbox limits' : 'are dropped'
  void t.test(`${slowPeer}: broadcasts to a peer that does not read ${fate}`, async (t) => {
    const contexts: Array<{ readonly bufferedBytes: number, readonly droppedMessages: number }> = []
    const server = await startRoute(t, {
      init: (_args, ws) => { contexts.push(ws); ws.subscribe('all'); return ws.push('ready') }
    }, { slowPeer, maxBufferedBytes: 64 * KIB, maxMailboxBytes: KIB * KIB, infoOverflow: 'drop' })
    const reading = await connect(t, server.url('/'))
    await reading.next()
    const slow = await openPaused(t, server)
    const [, ws = { bufferedBytes: NaN, droppedMessages: NaN }] = contexts
    let sent = 0
    const broadcast = async (): Promise<void> => {
      const message = `${sent++} ${'x'.repeat(60_000)}`
      server.app.websock.broadcast('all', message)
      t.equal(await reading.next(), message)
      t.ok(ws.bufferedBytes < 256 * KIB + KIB * KIB, `${ws.bufferedBytes} bytes wait`)
    }
    while (ws.droppedMessages === 0) await broadcast()
    t.equal(ws.droppedMessages, 1)
    const counts = server.app.websock.stats().routes['/']
    t.match(counts, { messagesDropped: 1, infosDropped: 0 })
    const warnings = slowPeer === 'wait' ? ['the mailbox is full: messages are dropped'] : []
    t.strictSame(server.logs.map(({ msg }) => msg), warnings)
    slow.socket.resume()
    await slow.until(() => slow.frames().length === sent)
    const numbers = slow.frames().slice(1).map(({ payload }) => Number.parseInt(`${payload}`))
    const expected = Array.from({ length: sent - 1 }, (_none, n) => n)
    t.strictSame(numbers, expected, 'all but the dropped one arrive')
    await broadcast()
    await slow.until(() => slow.frames().length === sent)
  })
}

// What `slowPeer: 'wait'` does for a source that sends from outside the mailbox.

const MESSAGES = Array.from({ length: 100 }, (_, n) => String(n).padEnd(1000, '.'))

async function startStalled (t: Test) {
  const manual =
    await startManual(t, { slowPeer: 'wait', maxBufferedBytes: 4000, maxMailboxLength: 4 })
  manual.client.stopReading()
  return manual
}

void t.test('a source that keeps sending gets 1013, and the error names ws.drained', async (t) => {
  const { ws, client, logs } = await startStalled(t)
  for (const message of MESSAGES) {
    ws.send(message)
    await turns()
  }
  await client.read()
  t.equal(client.closeCode, 1013)
  t.strictSame(logs.map(({ msg }) => msg), ['the mailbox is full: the connection is closed'])
  t.match(logs[0]?.err?.message, /^The mailbox is full: messages that wait .*`ws\.drained\(\)`/)
  t.notMatch(logs[0]?.err?.message, 'infoOverflow')
})

void t.test('a source that awaits ws.drained loses no message', async (t) => {
  const { ws, client, logs } = await startStalled(t)
  ws.run(async () => {
    for (const message of MESSAGES) {
      ws.send(message)
      await turns()
      if (!await ws.drained()) break
    }
  })
  await until(() => ws.bufferedBytes > 2000)
  for (let n = 0; n < MESSAGES.length; n++) await turns()
  await client.read()
  await until(() => client.frames().length === MESSAGES.length)
  t.strictSame(client.frames().map(({ payload }) => String(payload)), MESSAGES)
  t.strictSame(logs, [])
})
