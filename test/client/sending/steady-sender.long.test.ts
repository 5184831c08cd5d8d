// A client recovers from an outage while its application keeps sending.
import { exactTest as test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import type { Teardown } from '../../helpers/server.ts'
import { SteadyTraffic, type Traffic } from './steady-traffic.ts'

const WARM_UP_MS = 200
const OUTAGE_MS = 2000
/** At 80% of a limit, catching up takes four times the outage. */
const CATCH_UP_MS = 4 * OUTAGE_MS

/** One key frame, and the small frames until the next. */
function video (keyBytes: number, frames: number, bytes: number): number[] {
  return [keyBytes, ...Array<number>(frames).fill(bytes)]
}

async function startAfterOutage (
  t: Teardown, clock: FrozenClock, traffic: Traffic, outageMs = OUTAGE_MS
): Promise<SteadyTraffic> {
  const steady = await SteadyTraffic.start(t, clock, traffic)
  await steady.run(WARM_UP_MS)
  await steady.outage(outageMs)
  return steady
}

/** The result of one second without any lag or failure. */
function healthy ({ perSecond }: Traffic): object {
  return { maxLagMs: 0, received: perSecond, failed: 0 }
}

const MESSAGES: Readonly<Record<string, Traffic>> = {
  '10 small messages a second': { perSecond: 10 },
  '45 small messages a second': { perSecond: 45 },
  '50 small messages a second': { perSecond: 50 },
  '60 small messages a second': { perSecond: 60 },
  '200 small messages a second': { perSecond: 200 },
  '50 messages of 3 kB a second': { perSecond: 50, sizes: [3000] },
  '50 messages of 3 to 8 kB a second': { perSecond: 50, sizes: [3000, 8000, 5000, 6500, 4000] },
  '2 messages of 100 kB a second': { perSecond: 2, sizes: [100_000] },
  'video with a key frame of 80 kB': { perSecond: 20, sizes: video(80_000, 19, 100) },
  'video with a key frame of 100 kB': { perSecond: 30, sizes: video(100_000, 59, 1000) },
  '60 messages a second under a limit of 100': { perSecond: 60, limit: 100 },
  '80 messages a second under a limit of 100': { perSecond: 80, limit: 100 },
  '10 messages a second with a rate of 15 under a limit of 20':
    { perSecond: 10, limit: 20, queue: { messagesPerSecond: 15 } },
  '78 messages a second with a rate of 98 under a limit of 100':
    { perSecond: 78, limit: 100, queue: { messagesPerSecond: 98 } },
  '200 small messages a second without receipts': { perSecond: 200, handover: false },
  'video without receipts': { perSecond: 30, sizes: video(100_000, 59, 1000), handover: false },
  '40 messages a second under an unknown limit of 100':
    { perSecond: 40, limit: 100, handover: false }
}

for (const [name, traffic] of Object.entries(MESSAGES)) {
  test(`catches up with ${name}, and loses nothing`, async (t, clock) => {
    const steady = await startAfterOutage(t, clock, traffic)
    await steady.run(CATCH_UP_MS + 1000)
    t.hasStrict(await steady.run(1000), healthy(traffic))
    t.strictSame(steady.received, [...Array(steady.sentCount).keys()])
    t.equal(steady.rateLimitCloses, 0)
    const sentBeforeOutage = traffic.perSecond * WARM_UP_MS / 1000
    t.strictSame(steady.reported.filter((n) => n >= sentBeforeOutage), [])
  })
}

test('stops refusing messages after the outage has filled the queue', async (t, clock) => {
  const traffic = { perSecond: 50, sizes: [3000, 8000, 5000, 6500, 4000] }
  const steady = await SteadyTraffic.start(t, clock, traffic)
  t.not((await steady.outage(5000)).failed, 0)
  await steady.run(1000)
  t.equal((await steady.run(15_000)).failed, 0)
  t.hasStrict(await steady.run(1000), healthy(traffic))
})

const SHORT_TIMEOUT = { calls: { timeoutMs: 1000 }, replyMs: 300 }
const CALLS: Readonly<Record<string, Traffic>> = {
  '30 calls a second': { perSecond: 30, ...SHORT_TIMEOUT },
  '60 calls a second': { perSecond: 60, ...SHORT_TIMEOUT },
  '100 calls a second': { perSecond: 100, ...SHORT_TIMEOUT },
  'calls that need most of their time': { perSecond: 45, ...SHORT_TIMEOUT, replyMs: 800 },
  'calls of 5 kB': { perSecond: 30, sizes: [5000], ...SHORT_TIMEOUT },
  'calls under a limit': { perSecond: 60, limit: 200, ...SHORT_TIMEOUT },
  'calls at less than half of the rate that is set':
    { perSecond: 60, limit: 200, queue: { messagesPerSecond: 130 }, ...SHORT_TIMEOUT },
  'calls without receipts': { perSecond: 100, handover: false, ...SHORT_TIMEOUT },
  'calls with retry': { perSecond: 60, calls: { retry: true } }
}

for (const [name, traffic] of Object.entries(CALLS)) {
  test(`${name} succeed again after an outage`, async (t, clock) => {
    const steady = await startAfterOutage(t, clock, traffic)
    await steady.run(CATCH_UP_MS + 1000)
    const period = await steady.run(1000)
    t.hasStrict(period, healthy(traffic))
    t.ok(period.answered >= traffic.perSecond - 1, `${period.answered} calls were answered`)
    t.equal(steady.rateLimitCloses, 0)
  })
}

test('a sender within 5% of its limit is never closed', async (t, clock) => {
  const steady = await startAfterOutage(t, clock, { perSecond: 95, limit: 100 }, 5000)
  await steady.run(10_000)
  await steady.outage(OUTAGE_MS)
  t.equal((await steady.run(10_000)).failed, 0)
  t.equal(steady.rateLimitCloses, 0)
})

test('small messages do not leave in a burst behind two uploads', async (t, clock) => {
  const sizes = [400_000, 100_000, ...Array<number>(2000).fill(500)]
  const steady = await SteadyTraffic.start(t, clock, { perSecond: 60, sizes, limit: 100 })
  await steady.outage(OUTAGE_MS)
  await steady.run(30_000)
  t.equal(steady.rateLimitCloses, 0)
  t.strictSame(steady.received, [...Array(steady.sentCount).keys()])
})

test('a sender near its limit is never closed if the rate is set', async (t, clock) => {
  const traffic = { perSecond: 38, limit: 40, queue: { messagesPerSecond: 39 } }
  const steady = await startAfterOutage(t, clock, traffic, 5000)
  await steady.run(20_000)
  t.equal(steady.rateLimitCloses, 0)
})

for (const hasCaughtUpBefore of [false, true]) {
  const name = hasCaughtUpBefore ? 'link that has caught up before' : 'link'
  test(`catches up after a close for a stalled ${name}`, async (t, clock) => {
    const traffic = { perSecond: 60, limit: 100, calls: { retry: true } }
    const steady = await startAfterOutage(t, clock, traffic, hasCaughtUpBefore ? OUTAGE_MS : 0)
    await steady.run(hasCaughtUpBefore ? CATCH_UP_MS : 1000)
    await steady.stall(3000)
    await steady.run(14_000)
    t.equal(steady.rateLimitCloses, 1)
    t.hasStrict(await steady.run(1000), healthy(traffic))
  })
}

for (const [maxMessages, queue] of [
  [50, { messagesPerSecond: Infinity, maxMessages: 50, policy: 'drop-oldest' }],
  [0, { maxMessages: 0 }]
] as const) {
  test(`a queue of ${maxMessages} discards old audio, and causes no lag`, async (t, clock) => {
    const traffic = { perSecond: 50, sizes: [3000], queue }
    const steady = await startAfterOutage(t, clock, traffic, 5000)
    const [sentBefore, receivedBefore] = [steady.sentCount, traffic.perSecond * WARM_UP_MS / 1000]
    const newest = Array.from({ length: maxMessages }, (_, at) => sentBefore - maxMessages + at)
    t.strictSame(steady.received.slice(receivedBefore), newest)
    t.hasStrict(await steady.run(1000), healthy(traffic))
  })
}
