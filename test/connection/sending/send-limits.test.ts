import type { Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { frame, text, wire } from '../../helpers/raw.ts'
import { gate, turns } from '../../helpers/until.ts'

/** A frame with this message has 100 bytes. */
const MESSAGE = 'é'.repeat(49)
const CHUNK = Buffer.alloc(60_000)
/** An info that counts as 1 KiB, including 32 bytes for the value and the string's header. */
const INFO = 'x'.repeat(1024 - 32)
const SLOW_PEER = [{ code: 1013, error: { code: 'FST_WEBSOCK_SLOW_PEER' } }]

/** Connects a client that has read nothing of a result. */
async function startBehind (
  t: Test, options: WebsockOptions, result: Array<string | Buffer> = [CHUNK, CHUNK]
) {
  const connected = await startManual(t, { maxBufferedBytes: 1000, ...options }, {
    handleIn: (_message, _state, ws) => ws.push(result),
    handleInfo () {}
  })
  connected.client.stopReading()
  await connected.client.send(text('download'))
  return connected
}

/** Sends a message in each turn until one is rejected, or 500 have been accepted. */
async function countAccepted (ws: { send (message: string): boolean }): Promise<number> {
  let count = 0
  for (; count < 500 && ws.send(MESSAGE); count++) await turns()
  return count
}

for (const [maxBufferedBytes, accepted] of [[3_659, 11], [3_660, 12]] as const) {
  test(`a buffer of ${maxBufferedBytes} bytes accepts ${accepted} writes of 100`, async (t) => {
    const { client, ws } = await startManual(t, { maxBufferedBytes, slowPeer: 'drop' })
    client.stopReading()
    // The first write counts as 100 bytes, and each one that waits behind it as 100 + 256.
    t.equal(await countAccepted(ws), accepted)
  })
}

test('messages behind a large result may use maxBufferedBytes again, and a burst', async (t) => {
  const { ws, reasons } = await startBehind(t, { maxBufferedBytes: 10 * (100 + 256) })
  t.equal(await countAccepted(ws), 10 + 160)
  await turns()
  t.match(reasons, SLOW_PEER)
})

for (const limit of [{ maxMailboxLength: 5 }, { maxMailboxBytes: 500 }]) {
  test(`slowPeer 'wait' queues messages up to ${Object.keys(limit)}`, async (t) => {
    const { ws } = await startBehind(t, { slowPeer: 'wait', infoOverflow: 'drop', ...limit })
    t.equal(await countAccepted(ws), 5)
  })
}

test('bufferedBytes counts the queued text of a result in bytes', async (t) => {
  const large = Buffer.alloc(100_000)
  const without = await startBehind(t, {}, [large])
  const { ws } = await startBehind(t, {}, [large, MESSAGE])
  t.equal(ws.bufferedBytes - without.ws.bufferedBytes, 98)
})

test('ws.drained resolves at half of maxBufferedBytes', async (t) => {
  const { client, ws } = await startManual(t, { maxBufferedBytes: 610_000 })
  client.stopReading()
  for (let count = 0; count < 9; count++) {
    ws.send(CHUNK)
    await turns()
  }
  const readWhenDrained = ws.drained().then(() => client.frames().length)
  for (let count = 0; count < 9; count++) await client.read(1)
  t.equal(await readWhenDrained, 4)
})

test('a client that reads nothing of a large result is closed after 15 s', async (t, clock) => {
  const { reasons } = await startBehind(t, {})
  t.equal(await clock.runUntil(() => reasons.length > 0), 15_000)
  t.match(reasons, SLOW_PEER)
})

test('a large result has no time limit while the client keeps reading', async (t, clock) => {
  const { client, reasons } = await startBehind(t, {}, Array(55).fill(CHUNK))
  client.readSlowly()
  await clock.runUntil(() => client.frames().length === 55)
  t.strictSame(reasons, [])
})

test("slowPeer 'drop' keeps a large result for a client that pauses", async (t, clock) => {
  const { client, reasons } = await startBehind(t, { slowPeer: 'drop' }, Array(5).fill(CHUNK))
  await clock.advance(20_000)
  await client.read()
  t.equal(client.frames().length, 5)
  t.strictSame(reasons, [])
})

test("slowPeer 'drop' measures the text of a large result in bytes", async (t) => {
  // The result has as many characters as the limit allows, and three times as many bytes.
  const result = Array(20).fill('€'.repeat(10_000))
  const options = { slowPeer: 'drop', maxBufferedBytes: 200_000 } as const
  const { client, ws } = await startBehind(t, options, result)
  await client.read()
  t.equal(ws.droppedMessages, 0)
  t.equal(client.frames().length, 20)
})

test("slowPeer 'drop' drops a large result that finds the buffer full", async (t) => {
  const { client, ws } = await startBehind(t, { slowPeer: 'drop' })
  await client.send(text('download again'))
  t.equal(ws.droppedMessages, 2)
})

test('a client may leave 1,024 pongs unread at a time', async (t) => {
  const { client, ws } = await startManual(t)
  for (let round = 0; round < 2; round++) {
    await client.read()
    client.stopReading()
    ws.send('unread')
    await turns()
    await client.send(...Array(1024).fill(frame(9)))
    t.notOk(client.isDestroyed)
  }
  await client.send(frame(9))
  t.ok(client.isDestroyed)
})

for (const [message, held] of [[MESSAGE, 16], ['x', 25]] as const) {
  test(`maxBufferedBytes holds ${held} broadcasts until the result of init`, async (t) => {
    const loaded = gate()
    const { app, ws } = await startManual(t, { maxBufferedBytes: 1600, slowPeer: 'drop' }, {
      async init (_args, ws) {
        ws.subscribe('room')
        await loaded.opened
      }
    })
    // Each counts as at least 64 bytes.
    for (let count = 0; count < 30; count++) app.websock.broadcast('room', message)
    loaded.open()
    await turns()
    t.equal(ws.droppedMessages, 30 - held)
  })
}

test("too many broadcasts before a result close with slowPeer 'wait' too", async (t) => {
  const { reasons } = await startManual(t, { maxBufferedBytes: 1600, slowPeer: 'wait' }, {
    init (_args, ws) {
      ws.subscribe('room')
      for (let count = 0; count < 100; count++) ws.server.websock.broadcast('room', MESSAGE)
    }
  })
  t.match(reasons, SLOW_PEER)
})

test('subscribing again buffers broadcasts until the result of that callback', async (t) => {
  const loaded = gate()
  const { app, client, ws } = await startManual(t, {}, {
    async handleIn (_message, _state, ws) {
      ws.subscribe('room')
      await loaded.opened
      return ws.push('snapshot')
    }
  })
  ws.subscribe('room')
  await client.send(text('reload'))
  app.websock.broadcast('room', MESSAGE)
  t.equal(ws.bufferedBytes, 100)
  loaded.open()
  await turns()
  t.strictSame(wire(client), ['text snapshot', `text ${MESSAGE}`])
})

for (const larger of ['maxBufferedBytes', 'maxMailboxBytes']) {
  const options = { maxBufferedBytes: 512, maxMailboxBytes: 512, [larger]: 1024 }

  test(`the infos of a slow client may use 32 times ${larger}`, async (t, clock) => {
    const { ws, reasons } = await startBehind(t, options)
    for (let count = 0; count < 32; count++) ws.post(INFO)
    await clock.advance(2_000)
    t.strictSame(reasons, [])
    ws.post(INFO)
    await clock.advance(1_000)
    t.match(reasons, SLOW_PEER)
  })
}

for (const [client, reads, allowed] of [['reads nothing', 0, 41], ['reads', 1, 256]] as const) {
  test(`at a limit of 32 KiB, a client that ${client} holds ${allowed} KiB of infos`, async (t) => {
    const { client, ws, reasons } = await startBehind(t, { maxMailboxBytes: 1024 })
    for (let count = 0; count < 33; count++) ws.post(INFO)
    await client.read(reads)
    for (let count = 33; count < allowed; count++) ws.post(INFO)
    await turns()
    t.strictSame(reasons, [])
    ws.post(INFO)
    await turns()
    t.match(reasons, SLOW_PEER)
  })
}

for (const [compress, threshold] of [[true, 1024], [{ threshold: 100 }, 100]] as const) {
  test(`messages and broadcasts are compressed from ${threshold} bytes`, async (t) => {
    const { app, client, ws } = await startManual(t, { compress })
    ws.subscribe('room')
    for (const message of ['x'.repeat(threshold - 1), 'é'.repeat(threshold / 2)]) {
      ws.send(message)
      app.websock.broadcast('room', message)
    }
    await turns()
    t.strictSame(client.frames().map(({ compressed }) => compressed), [false, false, true, true])
  })
}
