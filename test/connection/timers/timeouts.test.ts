import root, { type Test } from 'tap'
import type { WebsockOptions } from '../../../src/index.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { closeFrame, text, wire } from '../../helpers/raw.ts'
import { turns, watchProcess } from '../../helpers/until.ts'

/** A client that reads slowly needs a minute for this. */
const DOWNLOAD = Buffer.alloc(60 * 65_536)
const DAY_MS = 86_400_000

const hang = (): Promise<never> => new Promise(() => {})

interface Timeout {
  readonly option: keyof WebsockOptions
  readonly defaultMs: number
  /** Starts the timeout, and returns a function that tells whether it has expired. */
  start (t: Test, options: WebsockOptions): Promise<() => boolean>
}

const TIMEOUTS: Record<string, Timeout> = {
  init: {
    option: 'initTimeoutMs',
    defaultMs: 10_000,
    async start (t, options) {
      const { client } = await startManual(t, options, { init: hang })
      return () => client.closeCode === 1011
    }
  },
  'an unanswered close frame without a heartbeat': {
    option: 'closeTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { client, ws } = await startManual(t, { ...options, heartbeatIntervalMs: 0 })
      ws.close()
      return () => client.isDestroyed
    }
  },
  'a socket with unread data after a FIN': {
    option: 'closeTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { client, ws } = await startManual(t, options)
      client.stopReading()
      ws.send('unread')
      await turns()
      client.socket.end()
      return () => client.isDestroyed
    }
  },
  'a callback of a closed connection': {
    option: 'terminateTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { client, reasons } = await startManual(t, options, { handleIn: hang })
      await client.send(text('work'), closeFrame(1000))
      return () => reasons.length > 0
    }
  },
  'a callback that saves nothing during a drain': {
    option: 'terminateTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { app, client, reasons, ws } = await startManual(t, options, { handleInfo: hang })
      ws.post('poll' as never)
      await turns()
      void app.websock.drain({ timeoutMs: DAY_MS })
      return () => client.closeCode === 1012 && reasons.length > 0
    }
  },
  "a write during a drain with 'drop'": {
    option: 'terminateTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { app, client, reasons } =
        await startManual(t, { ...options, shutdownMessages: 'drop' }, { handleIn: hang })
      await client.send(text('work'))
      void app.websock.drain({ timeoutMs: DAY_MS })
      return () => client.closeCode === 1012 && reasons.length > 0
    }
  },
  terminate: {
    option: 'terminateTimeoutMs',
    defaultMs: 5_000,
    async start (t, options) {
      const { client, logs } = await startManual(t, options, { terminate: hang })
      await client.send(closeFrame(1000))
      return () => logs.some(({ err }) => err?.code === 'FST_WEBSOCK_CALLBACK_TIMEOUT')
    }
  }
}

for (const [what, { option, defaultMs, start }] of Object.entries(TIMEOUTS)) {
  test(`${what} times out after ${defaultMs} ms, or after ${option}`, async (t, clock) => {
    t.equal(await clock.runUntil(await start(t, {})), defaultMs)
    t.equal(await clock.runUntil(await start(t, { [option]: 35_000 })), 35_000)
  })

  test(`a stall does not count towards the timeout of ${what}`, async (t, clock) => {
    const hasExpired = await start(t, {})
    await clock.stall(600_000)
    const leftMs = await clock.runUntil(hasExpired)
    // The first 300 ms of a stall may go undetected.
    t.ok(leftMs >= defaultMs - 300 && leftMs <= defaultMs, `${leftMs} ms were left`)
  })
}

test('closeTimeoutMs restarts while the client reads, for up to 30 s', async (t, clock) => {
  const { client, ws } = await startManual(t, { closeTimeoutMs: 7_000 })
  client.readSlowly()
  ws.send(DOWNLOAD)
  ws.close()
  t.equal(await clock.runUntil(() => client.isDestroyed), 30_000)
})

test('closeTimeoutMs expires when the client stops reading', async (t, clock) => {
  const { client, ws } = await startManual(t, { closeTimeoutMs: 5_000 })
  client.stopReading()
  ws.send(DOWNLOAD)
  ws.close()
  await client.read(2)
  t.equal(await clock.runUntil(() => client.isDestroyed), 10_000)
})

test('a FIN after the close frame does not restart closeTimeoutMs', async (t, clock) => {
  const { client, ws } = await startManual(t)
  client.stopReading()
  ws.close()
  await clock.advance(3_000)
  client.socket.end()
  t.equal(await clock.runUntil(() => client.isDestroyed), 2_000)
})

test('reading what was sent after a FIN does not restart closeTimeoutMs', async (t, clock) => {
  const { client, ws } = await startManual(t, { terminateTimeoutMs: 20_000 }, { handleIn: hang })
  client.socket.end(text('work'))
  await turns()
  client.readSlowly()
  t.ok(ws.send(DOWNLOAD))
  t.equal(await clock.runUntil(() => client.isDestroyed), 5_000)
})

test('initTimeoutMs restarts while the client reads what init has sent', async (t, clock) => {
  const { client, ws } = await startManual(t, {}, { init: hang })
  client.readSlowly()
  ws.send(DOWNLOAD)
  await clock.advance(65_000)
  t.equal(client.frames()[0]?.payload.length, DOWNLOAD.length)
  t.equal(await clock.runUntil(() => client.closeCode === 1011), 15_000)
})

test('an init whose client reads nothing gets 15 s more', async (t, clock) => {
  const { client, ws } = await startManual(t, {}, { init: hang })
  client.stopReading()
  ws.send('unread')
  await clock.advance(10_000)
  t.equal(await clock.runUntil(() => ws.signal.aborted), 10_000 + 15_000)
})

test('the heartbeat pings after 30 s, and waits 20 s, not counting stalls', async (t, clock) => {
  const { client, reasons } = await startManual(t)
  // Connections are checked once per second, and the first check starts the interval.
  t.equal(await clock.runUntil(() => wire(client).includes('ping')), 31_000)
  await clock.stall(600_000)
  t.equal(await clock.runUntil(() => client.isDestroyed), 20_000)
  t.strictSame(reasons, [{ type: 'timeout' }])
})

test('ref.replace resolves with false if the running callback times out', async (t, clock) => {
  const { client, ws } = await startManual(t, {}, { handleIn: hang })
  await client.send(text('work'))
  const replaced = ws.ref.replace()
  t.equal(await clock.runUntilSettled(replaced), 5_000)
  t.equal(await replaced, false)
})

test('ws.ask waits 10 s by default', async (t, clock) => {
  const { ws } = await startManual(t)
  const answer = ws.ask((ref: string) => ref)
  t.equal(await clock.runUntilSettled(answer), 10_000)
  await t.rejects(answer, { code: 'FST_WEBSOCK_NO_ANSWER' })
})

test('closeAt waits for a time beyond the longest delay of a timer', async (t, clock) => {
  const { client, ws } = await startManual(t)
  const origin = Date.now()
  t.capture(Date, 'now', () => origin + performance.now())
  ws.closeAt(Date.now() + 30 * DAY_MS, 4001, 'expired')
  await clock.stall(30 * DAY_MS - 1_000)
  t.equal(await clock.runUntil(() => ws.signal.aborted), 1_000)
  t.strictSame(wire(client), ['close 4001 expired'])
})

void root.test('closeAt with a distant time does not overflow a real timer', async (t) => {
  const { ws } = await startManual(t)
  const warnings = watchProcess(t, 'warning')
  ws.closeAt(Date.now() + 30 * DAY_MS)
  await turns()
  t.strictSame(warnings, [])
})

test('closeAt handles no message from the millisecond of its time', async (t) => {
  const { client, ws } = await startManual(t, {}, { handleIn: (_in, _state, ws) => ws.push('ok') })
  let now = Date.now()
  t.capture(Date, 'now', () => now)
  ws.closeAt(now + 1)
  await client.send(text('in time'))
  now++
  await client.send(text('late'))
  t.strictSame(wire(client), ['text ok', 'close 1000'])
})
