import t from 'tap'
import { defineWebsocketRoute, typed } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const PATIENT = { timeoutMs: 20_000 }

/** Sets a deadline for each of these delays, and cancels the one that the client names. */
function defineAuction (delaysMs: Record<string, number>) {
  return defineWebsocketRoute({
    schema: { websocket: { receive: typed<string>(), info: typed<string>() } },
    websocketHandler: {
      init (_args, ws) {
        const now = Date.now()
        const timers = Object.entries(delaysMs)
          .map(([name, ms]) => [name, ws.postAt(name, now + ms)] as const)
        return ws.ok(new Map(timers))
      },
      handleIn (name, timers) { timers.get(name)!.cancel() },
      handleInfo: (name, _timers, ws) => ws.push(name)
    }
  })
}

for (const date of ['real', 'fake']) {
  void t.test(`advance reaches deadlines in order, with a ${date} Date`, async (t) => {
    let now = 0
    if (date === 'fake') t.capture(Date, 'now', () => now)
    await using driven = await drive(defineAuction({
      quarter: 90 * DAY_MS, cancelled: 60 * DAY_MS, reveal: DAY_MS, score: DAY_MS, past: -DAY_MS
    }), PATIENT)
    function advance (ms: number) {
      now += ms
      return driven.advance(ms)
    }
    t.strictSame(await advance(0), ['past'])
    t.strictSame(await advance(DAY_MS - HOUR_MS), [])
    t.strictSame(await advance(HOUR_MS), ['reveal', 'score'])
    t.strictSame(await advance(30 * DAY_MS), [])
    await driven.receive('cancelled')
    t.strictSame(await advance(58 * DAY_MS), [])
    t.strictSame(await advance(DAY_MS), ['quarter'])
  })
}

void t.test('with a fake Date, advance reaches a deadline to the millisecond', async (t) => {
  let now = Date.UTC(2030, 0)
  t.capture(Date, 'now', () => now)
  await using driven = await drive(defineAuction({ over: 1_000 }), PATIENT)
  now += 999
  t.strictSame(await driven.advance(999), [])
  now += 1
  t.strictSame(await driven.advance(1), ['over'])
})
