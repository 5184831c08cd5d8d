import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { typed, type WebsocketOptions } from '../../../src/index.ts'
import { TokenBuckets } from '../../../src/server/connection/receiving/rate-limit.ts'
import { TEXT_PING } from '../../../src/wire/text-ping.ts'
import { startEndings } from '../../helpers/endings.ts'
import { closeFrame, frame, openRaw, text, wire, wireUntilClose } from '../../helpers/raw.ts'
import { startServer, type Teardown } from '../../helpers/server.ts'
import { until, watchProcess } from '../../helpers/until.ts'

const HOUR = 3_600_000

const startLimited = (t: Teardown, rateLimit: NonNullable<WebsocketOptions['rateLimit']>) =>
  startEndings(t, { handleIn: (data, ws) => ws.push(data) }, { rateLimit })

void t.test('a client that floods is closed with 1008', async (t) => {
  const floods = [
    ['messages', { messages: 5, intervalMs: HOUR }, text('x'), 'text x'],
    ['bytes', { bytes: 5, intervalMs: HOUR }, text('x'), 'text x'],
    ['pings', { messages: 5, intervalMs: HOUR }, frame(9), 'pong'],
    ['pongs', { messages: 5, intervalMs: HOUR }, frame(10), undefined]
  ] as const
  for (const [what, rateLimit, sent, answer] of floods) {
    const server = await startLimited(t, rateLimit)
    const raw = await openRaw(t, server.port)
    raw.write(Buffer.concat(Array.from({ length: 6 }, () => sent)))
    const answers = answer === undefined ? [] : Array.from({ length: 5 }, () => answer)
    t.strictSame(await wireUntilClose(raw), [...answers, 'close 1008 rate limit'], what)
    raw.write(closeFrame(1008))
    await raw.ended
    await server.until('ends')
    t.match(server.ends[0]?.reason, { code: 1008, error: { code: 'FST_WEBSOCK_RATE_LIMITED' } })
  }
})

void t.test("with over: 'wait' the client is slowed down and no message is lost", async (t) => {
  const server = await startLimited(t, { messages: 20, intervalMs: 200, over: 'wait' })
  const raw = await openRaw(t, server.port)
  const from = performance.now()
  for (let i = 0; i < 60; i++) {
    raw.write(text(String(i)))
    await turn()
  }
  await raw.until((client) => client.frames().length === 60)
  raw.write(text('60'))
  await raw.until((client) => client.frames().length === 61)
  t.strictSame(wire(raw), Array.from({ length: 61 }, (_, i) => `text ${i}`))
  const ms = performance.now() - from
  t.ok(ms >= 390, `61 messages at 20 in 200 ms took ${Math.round(ms)} ms`)
})

/** Returns buckets for 10 messages per second that were emptied at time 0. */
function emptyBuckets (): TokenBuckets {
  const buckets = new TokenBuckets({ messages: 10, intervalMs: 1000 }, 0)
  buckets.take(10, 0, 0)
  return buckets
}

void t.test('a token bucket starts full', async (t) => {
  const buckets = new TokenBuckets({ messages: 10, bytes: 1000, intervalMs: 1000 }, 0)
  for (let i = 0; i < 10; i++) t.equal(buckets.take(1, 1, 0), 0)
  t.equal(buckets.take(1, 1, 0), 100, 'one more message waits for a tenth of the interval')
})

void t.test('a token bucket refills continuously', async (t) => {
  const buckets = emptyBuckets()
  t.equal(buckets.take(2, 0, 200), 0)
  t.equal(buckets.take(1, 0, 200), 100)
})

void t.test('a token bucket never exceeds its capacity', async (t) => {
  const buckets = emptyBuckets()
  t.equal(buckets.take(10, 0, 60_000), 0)
  t.equal(buckets.take(1, 0, 60_000), 100)
})

void t.test('a byte limit refills over one second by default', async (t) => {
  const buckets = new TokenBuckets({ bytes: 1000 }, 0)
  t.equal(buckets.take(1, 1000, 0), 0)
  t.equal(buckets.take(1, 500, 0), 500)
  t.equal(buckets.take(1, 0, 499), 1)
  t.equal(buckets.take(1, 0, 500), 0)
})

void t.test('a wait above the maximum timer delay causes no warning', async (t) => {
  const warnings = watchProcess(t, 'warning')
  const server = await startLimited(t, { bytes: 1, intervalMs: HOUR, over: 'wait' })
  const raw = await openRaw(t, server.port)
  raw.write(text('x'.repeat(1000)))
  await until(() => server.app.websock.stats().heldReaders.count === 1)
  for (let n = 0; n < 10; n++) await turn()
  t.strictSame(warnings, [])
})

void t.test('only the first text ping is exempt from the rate limit', async (t) => {
  const server = await startServer(t, async (app) => {
    app.get('/', {
      schema: { websocket: { receive: typed<number>(), send: typed<number>() } },
      websocketOptions: { rateLimit: { messages: 2, intervalMs: 3_600_000 } },
      websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
    })
  })
  const raw = await openRaw(t, server.port)
  raw.write(Buffer.concat([TEXT_PING, '1', TEXT_PING, '2'].map((data) => text(data))))
  const frames = await wireUntilClose(raw)
  t.strictSame(
    frames.filter((frame) => frame !== `text ${TEXT_PING}`), ['text 1', 'close 1008 rate limit']
  )
})
