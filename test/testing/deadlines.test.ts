import t from 'tap'
import { defineWebsocketRoute, typed } from '../../src/index.ts'
import { drive } from '../../src/testing/index.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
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

/** Closes after `lifetimeMs`, and warns an hour earlier. */
function defineSession (lifetimeMs: number) {
  return defineWebsocketRoute({
    schema: { websocket: { info: typed<string>() } },
    websocketHandler: {
      init (_args, ws) {
        const expiresAt = Date.now() + lifetimeMs
        ws.postAt('expires in an hour', expiresAt - HOUR_MS)
        ws.closeAt(expiresAt, 4403, 'expired')
      },
      handleInfo: (warning, _state, ws) => ws.push(warning)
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

for (const date of ['real', 'fake']) {
  for (const days of [25, 30, 365]) {
    void t.test(`advance reaches a closeAt on day ${days}, with a ${date} Date`, async (t) => {
      let now = Date.UTC(2030, 0)
      if (date === 'fake') t.capture(Date, 'now', () => now)
      await using driven = await drive(defineSession(days * DAY_MS), PATIENT)
      function advance (ms: number) {
        now += ms
        return driven.advance(ms)
      }
      t.strictSame(await advance(days * DAY_MS - HOUR_MS), ['expires in an hour'])
      await advance(HOUR_MS - MINUTE_MS)
      t.equal(driven.end, undefined)
      await advance(MINUTE_MS)
      t.strictSame(driven.end, { type: 'normal' })
      t.strictSame(await driven.closed, { code: 4403, reason: 'expired' })
    })
  }
}

void t.test('advance never reaches a closeAt at Infinity', async (t) => {
  await using driven = await drive(defineSession(Infinity), PATIENT)
  t.strictSame(await driven.advance(1000 * DAY_MS), [])
  t.equal(driven.end, undefined)
})

void t.test('with a fake Date, advance reaches a deadline to the millisecond', async (t) => {
  let now = Date.UTC(2030, 0)
  t.capture(Date, 'now', () => now)
  await using driven = await drive(defineAuction({ over: 1_000 }), PATIENT)
  now += 999
  t.strictSame(await driven.advance(999), [])
  now += 1
  t.strictSame(await driven.advance(1), ['over'])
})
