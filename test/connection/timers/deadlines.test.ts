import * as fc from 'fast-check'
import root, { type Test } from 'tap'
import { connect } from '../../helpers/client.ts'
import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { startManual } from '../../helpers/manual-link.ts'
import { runs, weigh } from '../../helpers/random.ts'
import { closeFrame, wire } from '../../helpers/raw.ts'
import { startRoute } from '../../helpers/server.ts'
import { turns, watchProcess } from '../../helpers/until.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

/**
 * Opens a connection that records its infos. `Date.now()` follows the frozen clock from `startsAt`,
 * and `shiftDate` moves it alone, like a correction of the system's clock.
 */
async function startRecording (t: Test, startsAt = Date.UTC(2030, 0)) {
  const infos: unknown[] = []
  const started = await startManual(t, { heartbeatIntervalMs: 0 }, {
    handleInfo (info) { infos.push(info) }
  })
  let offsetMs = startsAt - performance.now()
  const { now } = Date
  Date.now = () => offsetMs + performance.now()
  t.teardown(() => { Date.now = now })
  return { ...started, infos, shiftDate: (ms: number) => { offsetMs += ms } }
}

void root.test('a client that connects after a deadline receives its info', async (t) => {
  const endsAt = new Date(Date.now() - DAY_MS)
  const { url } = await startRoute(t, {
    init (_args, { postAt }) {
      postAt('closed', endsAt)
      postAt('opened', endsAt.getTime() - DAY_MS)
    },
    handleIn: (_message, _state, ws) => ws.push('still connected'),
    handleInfo: (info, _state, ws) => ws.push(String(info))
  })
  const client = await connect(t, url('/'))
  t.strictSame([await client.next(), await client.next()], ['opened', 'closed'])
  t.equal(await client.ask('hello'), 'still connected')
})

void root.test('a distant deadline does not overflow a real timer', async (t) => {
  const { ws } = await startManual(t, {}, { handleInfo () {} })
  const warnings = watchProcess(t, 'warning')
  ws.postAt('next year', Date.now() + 365 * DAY_MS)
  ws.postAt('never', Infinity)
  await turns()
  t.strictSame(warnings, [])
})

test('postAt waits for years, to the millisecond', async (t, clock) => {
  const { ws, infos } = await startRecording(t)
  ws.postAt('over', new Date(Date.now() + 1000 * DAY_MS))
  await clock.stall(1000 * DAY_MS - 1_000)
  t.equal(await clock.runUntil(() => infos.length > 0), 1_000)
  t.strictSame(infos, ['over'])
})

test('postAt waits longer if the clock is set back', async (t, clock) => {
  const { ws, infos, shiftDate } = await startRecording(t)
  ws.postAt('over', Date.now() + 1_000)
  shiftDate(-500)
  t.equal(await clock.runUntil(() => infos.length > 0), 1_500)
})

test('postAt is at most a minute late if the clock jumps forward', async (t, clock) => {
  const { ws, infos, shiftDate } = await startRecording(t)
  ws.postAt('over', Date.now() + DAY_MS)
  shiftDate(DAY_MS)
  await clock.advance(MINUTE_MS)
  t.strictSame(infos, ['over'])
})

test('equal times keep their call order if the later timer fires first', async (t, clock) => {
  const { ws, infos, shiftDate } = await startRecording(t)
  const time = Date.now() + 10
  ws.postAt('reveal', time)
  shiftDate(1)
  ws.postAt('score', time)
  await clock.advance(10)
  t.strictSame(infos, ['reveal', 'score'])
})

test('postAt reads a Date once', async (t, clock) => {
  const { ws, infos } = await startRecording(t)
  const time = new Date(Date.now() + 10)
  ws.postAt('over', time)
  time.setFullYear(2100)
  t.equal(await clock.runUntil(() => infos.length > 0), 10)
})

test('after a close, postAt and cancel neither throw nor warn', async (t, clock) => {
  const { ws, client, infos, logs } = await startRecording(t)
  const pending = ws.postAt('before the close', Date.now() + 10)
  await client.send(closeFrame(1000))
  const late = ws.postAt('after the close', Date.now())
  await clock.advance(10)
  pending.cancel()
  late.cancel()
  t.strictSame({ infos, logs }, { infos: [], logs: [] })
})

test('an info is dropped if closeAt has the same time', async (t, clock) => {
  const { ws, client, infos } = await startRecording(t)
  ws.postAt('over', Date.now() + 10)
  ws.closeAt(Date.now() + 10, 4000, 'over')
  await clock.advance(10)
  t.strictSame({ infos, frames: wire(client) }, { infos: [], frames: ['close 4000 over'] })
})

test('postAt throws for anything but a valid Date or number', async (t, clock) => {
  const { ws, infos } = await startRecording(t)
  const invalid = [
    [null, 'null'], [undefined, 'undefined'], [NaN, 'NaN'], [new Date('soon'), 'Invalid Date'],
    ['', "''"], ['1893456000000', "'1893456000000'"], ['2030-01-01', "'2030-01-01'"],
    [true, 'true'], [1893456000000n, '1893456000000n'], [[], '[]'], [{ token: 'a' }, '[Object]']
  ] as const
  for (const [time, shown] of invalid) {
    t.throws(() => ws.postAt('over', time as never), {
      code: 'FST_WEBSOCK_INVALID_TIME',
      message: `ws.postAt must be a Date or milliseconds since the Unix epoch, got ${shown}`
    })
  }
  await clock.advance(0)
  t.strictSame(infos, [])
})

test('postAt throws for a time in seconds, and for a delay', async (t) => {
  const { ws } = await startRecording(t)
  for (const time of [Date.now() / 1000, new Date(Date.now() / 1000), 1, MINUTE_MS, 1e11 - 1]) {
    t.throws(() => ws.postAt('over', time), {
      code: 'FST_WEBSOCK_INVALID_TIME',
      message: /multiply seconds by 1000, or use ws.postAfter for a delay$/
    })
  }
})

test('postAt accepts the epoch, earlier times, and times from March 1973', async (t, clock) => {
  const { ws, infos } = await startRecording(t)
  for (const time of [1e11, 0, -1]) ws.postAt(time, time)
  await clock.advance(0)
  t.strictSame(infos, [-1, 0, 1e11])
})

test('postAt accepts a small time if a fake Date has started at 0', async (t, clock) => {
  const { ws, infos } = await startRecording(t, 0)
  ws.postAt('over', Date.now() + 1_000)
  t.equal(await clock.runUntil(() => infos.length > 0), 1_000)
})

void root.test('the error of postAfter names postAt where that is the remedy', async (t) => {
  const { ws } = await startManual(t)
  const error = t.throws(() => ws.postAfter('over', 2 ** 31), {
    code: 'FST_WEBSOCK_INVALID_DELAY',
    message: /got 2147483648\. For a deadline, use ws\.postAt$/
  })
  t.ok(error instanceof RangeError)
  t.throws(() => ws.postAfter('over', NaN), { message: /got NaN$/ })
  t.throws(() => ws.postInterval('tick', -1), { message: /got -1$/ })
})

void root.test('postAfter treats a negative delay as 0', async (t) => {
  const { url } = await startRoute(t, {
    init (_args, ws) {
      for (const ms of [0, -0.5, -60_000, -Infinity]) ws.postAfter(String(ms), ms)
    },
    handleInfo: (info, _state, ws) =>
      info === '-Infinity' ? ws.stop('normal', 4000, info) : ws.push(info as string)
  })
  const client = await connect(t, url('/'))
  t.equal((await client.closed).code, 4000)
  t.strictSame(client.received, ['0', '-0.5', '-60000', '-Infinity'])
})

const STEP = fc.oneof(...weigh<{ action: string, amount: number }>(
  [10, fc.record({ action: fc.constant('post'), amount: fc.integer({ min: -5, max: 25 }) })],
  [3, fc.record({ action: fc.constant('cancel'), amount: fc.nat(1000) })],
  [2, fc.record({ action: fc.constant('advance'), amount: fc.nat(8) })],
  [1, fc.record({ action: fc.constant('set back'), amount: fc.nat(8) })]
))
/** Longer than the latest deadline plus all steps that set the clock back. */
const LAST_STEP = { action: 'advance', amount: 1_000 }

test('random deadlines arrive as in a sorted list', async (t, clock) => {
  const { ws, infos, shiftDate } = await startRecording(t)
  let arrived = 0
  const steps = fc.array(STEP, { maxLength: 80, size: 'max' })
  await fc.assert(fc.asyncProperty(steps, async (steps) => {
    const timers: Array<{ cancel: () => void }> = []
    let model: Array<{ id: number, time: number }> = []
    const mismatches = []
    for (const { action, amount } of [...steps, LAST_STEP]) {
      if (action === 'post') {
        const deadline = { id: timers.length, time: Date.now() + amount }
        timers.push(ws.postAt(deadline.id, deadline.time))
        model = [...model, deadline].sort((one, other) => one.time - other.time)
      } else if (action === 'cancel') {
        const id = amount % (timers.length + 1)
        timers[id]?.cancel()
        model = model.filter((deadline) => deadline.id !== id)
      } else if (action === 'set back') {
        shiftDate(-amount)
      } else {
        await clock.advance(amount)
        const expected = model.filter(({ time }) => time <= Date.now()).map(({ id }) => id)
        model = model.slice(expected.length)
        arrived += infos.length
        const actual = infos.splice(0)
        if (actual.join() !== expected.join()) mismatches.push({ expected, actual })
      }
    }
    // Only now, so that no deadline of a failed run is left for the next one.
    if (mismatches.length > 0) throw new Error(JSON.stringify(mismatches[0]))
  }), runs(200))
  t.ok(arrived > 0, `${arrived} infos have arrived`)
})
