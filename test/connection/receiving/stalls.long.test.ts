import { mock } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { EventLoop } from '../../../src/server/scheduling/event-loop.ts'
import { ProgressTimeout } from '../../../src/server/transport/progress.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { connectRaw, handshake, openRaw, text, wire, wireUntilClose } from '../../helpers/raw.ts'
import { echo, startRoute, startServer, type Handler } from '../../helpers/server.ts'
import { gate } from '../../helpers/until.ts'

const STALL_MS = 2000

/** Simulates a blocked event loop: the time jumps, and only then do the overdue timers fire. */
async function stall (clock: FrozenClock): Promise<void> {
  const { now } = performance
  const endsAt = now() + STALL_MS
  performance.now = () => endsAt
  await clock.advance(STALL_MS)
  performance.now = now
}

const burstOf = (length: number): Buffer => Buffer.concat(Array.from({ length }, () => text('x')))

for (const over of ['close', 'wait'] as const) {
  test(`the burst after a stall is within the rate limit: ${over}`, async (t, clock) => {
    const { port } = await startRoute(t, echo, {
      rateLimit: { messages: 20, intervalMs: 1000, over }
    })
    const raw = await openRaw(t, port)
    await stall(clock)
    raw.write(burstOf(35))
    await raw.until((client) => client.frames().length === 35)
    // No time passes, so a connection that had to wait would never read this message.
    raw.write(text('next'))
    await raw.until((client) => client.frames().length === 36)
    t.equal(raw.frames().at(-1)?.payload.toString(), 'next', 'the client is not delayed')
    if (over === 'close') {
      raw.write(burstOf(60))
      t.equal((await wireUntilClose(raw)).at(-1), 'close 1008 rate limit', 'the limit returns')
    }
  })
}

for (const path of ['/hook', '/init']) {
  test(`an event loop stall does not count towards the timeout of ${path}`, async (t, clock) => {
    const [started, finished] = [gate(), gate()]
    const work = async (): Promise<void> => {
      started.open()
      await finished.opened
    }
    const websocketHandler: Handler = { init: (_args, ws) => ws.push('hi') }
    const { port } = await startServer(t, (app) => {
      app.get('/hook', { preValidation: work, websocketHandler })
      app.get('/init', { websocketHandler: { init: (_, ws) => work().then(() => ws.push('hi')) } })
    }, { websock: { upgradeTimeoutMs: 1000, initTimeoutMs: 1000 } })
    const client = await connectRaw(t, port)
    client.write(handshake(path))
    await started.opened
    await clock.advance(50)
    await stall(clock)
    await clock.advance(100)
    // A timeout that has expired acts in a timer without a delay, which runs before this one.
    await delay(2)
    finished.open()
    await client.until(() => client.frames().length > 0)
    t.strictSame(wire(client), ['text hi'])
  })
}

void t.test('progress extends a timeout only up to its maximum', async (t) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.teardown(() => mock.timers.reset())
  const loop = new EventLoop()
  loop.now = () => Date.now()
  let bytesTaken = 0
  const sending = { get bytesTaken () { return bytesTaken++ } }
  let timedOutAt: number | undefined
  const timeout = new ProgressTimeout(sending, loop, 5, 50, () => { timedOutAt = Date.now() })
  t.teardown(() => timeout.stop())
  for (let ms = 0; ms < 100; ms++) mock.timers.tick(1)
  t.equal(timedOutAt, 50)
})
