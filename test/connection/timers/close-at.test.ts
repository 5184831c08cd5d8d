// `ws.closeAt` when the system's clock jumps forward, which moves `Date.now()` and no timer.
import { createHook } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import t, { type Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { drive } from '../../../src/testing/index.ts'
import { connect } from '../../helpers/client.ts'
import { exactTest } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { collectGarbage } from '../../helpers/memory.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { closeFrame, wire } from '../../helpers/raw.ts'
import { startRoute, startUntyped, type Handler } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

/** Node has no public way to read a timer's length or to run it early. */
interface Timer extends NodeJS.Timeout {
  readonly _idleTimeout: number
  readonly _idlePrev: object
  readonly _repeat: number | null
  readonly _destroyed: boolean
  readonly _onTimeout: () => void
}

/** The real timers that some calls have started. No fake clock reaches that of the check. */
class RealTimers {
  readonly #started: Timer[] = []

  get pending (): Timer[] { return this.#started.filter((timer) => !timer._destroyed) }

  record (call: () => unknown): void {
    const hook = createHook({
      init: (_id, type, _triggerId, resource) => {
        if (type === 'Timeout') this.#started.push(resource as Timer)
      }
    }).enable()
    try {
      call()
    } finally {
      hook.disable()
    }
  }

  /** Fires each timer that has a delay of at most a minute, once. */
  async passMinute (): Promise<void> {
    for (const timer of this.pending.filter((timer) => timer._idleTimeout <= MINUTE_MS)) {
      const { _onTimeout: task } = timer
      if (timer._repeat === null) clearTimeout(timer)
      task()
    }
    await turns()
  }
}

/** Stops `Date.now()`, and returns a function that moves it. */
function stopDate (t: Test): (ms: number) => void {
  let now = Date.now()
  t.capture(Date, 'now', () => now)
  return (ms) => { now += ms }
}

/** Opens a connection whose session expires in `ms`. */
async function startSession (
  t: Test, ms: number, options = {}, handler: Parameters<typeof startManual>[2] = {}
) {
  const started = await startManual(t, options, handler)
  const jump = stopDate(t)
  const timers = new RealTimers()
  timers.record(() => started.ws.closeAt(Date.now() + ms, 4403, 'expired'))
  return { ...started, jump, timers }
}

void t.test('after a suspend, only the valid session receives a broadcast', async (t) => {
  const jump = stopDate(t)
  const timers = new RealTimers()
  const lifetimesMs = [30 * MINUTE_MS, 10 * HOUR_MS]
  const { app, url } = await startRoute(t, {
    init (_args, ws) {
      ws.subscribe('private')
      timers.record(() => ws.closeAt(Date.now() + lifetimesMs.shift()!, 4403, 'expired'))
    }
  })
  const expired = await connect(t, url('/'))
  const valid = await connect(t, url('/'))
  jump(4 * HOUR_MS)
  await timers.passMinute()
  app.websock.broadcast('private', 'secret')
  t.equal(await valid.next(), 'secret')
  await t.rejects(expired.next(), { message: /^closed 4403 expired / })
})

for (const ms of [MINUTE_MS, MINUTE_MS + 1, HOUR_MS, 365 * DAY_MS]) {
  void t.test(`closeAt follows a jump of ${ms} ms, without a heartbeat`, async (t) => {
    const { client, reasons, jump, timers } = await startSession(t, ms, { heartbeatIntervalMs: 0 })
    jump(ms)
    await timers.passMinute()
    t.strictSame(wire(client), ['close 4403 expired'])
    t.strictSame(reasons, [{ type: 'normal' }])
    t.equal(timers.pending.length, 0)
  })
}

void t.test('after a jump that ends before its time, closeAt waits for the rest', async (t) => {
  const { client, jump, timers } = await startSession(t, HOUR_MS)
  jump(HOUR_MS - 1)
  await timers.passMinute()
  t.strictSame(wire(client), [])
  jump(1)
  await timers.passMinute()
  t.strictSame(wire(client), ['close 4403 expired'])
})

void t.test('closeAt follows a jump while the connection is paused', async (t) => {
  const { client, ws, jump, timers } = await startSession(t, HOUR_MS)
  ws.pause()
  jump(DAY_MS)
  await timers.passMinute()
  t.strictSame(wire(client), ['close 4403 expired'])
})

void t.test('closeAt follows a jump behind a hung callback', async (t) => {
  const released = gate()
  const handler = { handleInfo: () => released.opened }
  const { client, ws, jump, timers } = await startSession(t, HOUR_MS, {}, handler)
  ws.post('hang' as never)
  await turns()
  jump(DAY_MS)
  await timers.passMinute()
  t.strictSame(wire(client), ['close 4403 expired'])
  t.equal(ws.signal.aborted, true)
  released.open()
})

void t.test('after a jump, only the latest schedule closes the connection', async (t) => {
  const { client, ws, jump, timers } = await startSession(t, HOUR_MS)
  timers.record(() => ws.closeAt(Date.now() + 2 * DAY_MS, 4000, 'renewed'))
  jump(DAY_MS)
  await timers.passMinute()
  t.strictSame(wire(client), [])
  jump(DAY_MS)
  await timers.passMinute()
  t.strictSame(wire(client), ['close 4000 renewed'])
  t.equal(timers.pending.length, 0)
})

void t.test('after a stall, an overdue renewal runs before closeAt closes', async (t) => {
  const { client, ws, jump, timers } = await startSession(t, HOUR_MS)
  timers.record(() => setTimeout(() => ws.closeAt(Date.now() + HOUR_MS), MINUTE_MS))
  jump(2 * HOUR_MS)
  await timers.passMinute()
  t.strictSame(wire(client), [])
})

void t.test('a cancelled closeAt leaves no timer', async (t) => {
  const { ws, timers } = await startSession(t, HOUR_MS)
  ws.closeAt(null)
  t.equal(timers.pending.length, 0)
})

void t.test('the timers of closeAt never keep the process alive', async (t) => {
  const { timers } = await startSession(t, HOUR_MS)
  t.strictSame(new Set(timers.pending.map((timer) => timer.hasRef())), new Set([false]))
})

void t.test("a cleared timer leaves no list of its delay in Node's timers", async (t) => {
  const { client, ws, timers } = await startSession(t, HOUR_MS + 1)
  timers.record(() => ws.postAfter('late' as never, HOUR_MS + 2))
  const long = timers.pending.filter((timer) => timer._idleTimeout > HOUR_MS)
  // A timer that is alone in its list has that list as its neighbour.
  const lists = long.map((timer) => new WeakRef(timer._idlePrev))
  await client.send(closeFrame(1000))
  await collectGarbage()
  t.strictSame(lists.map((list) => list.deref()), [undefined, undefined])
})

void t.test('a closeAt that is at most a minute away has one timer', async (t) => {
  const { timers } = await startSession(t, MINUTE_MS)
  t.equal(timers.pending.length, 1)
})

void t.test('no timer of closeAt outlives its connection', async (t) => {
  const { client, ws, timers } = await startSession(t, HOUR_MS)
  await client.send(closeFrame(1000))
  timers.record(() => ws.closeAt(Date.now() + HOUR_MS))
  t.equal(timers.pending.length, 0)
})

void t.test("neither do the first timers, if a task's abort listener starts them", async (t) => {
  const { client, ws } = await startManual(t, {}, { handleInfo () {} })
  const timers = new RealTimers()
  const aborted = gate()
  ws.run((signal) => {
    signal.addEventListener('abort', () => {
      timers.record(() => {
        ws.closeAt(Date.now() + HOUR_MS)
        ws.postInterval('tick', HOUR_MS)
      })
      aborted.open()
    })
    return aborted.opened
  })
  await client.send(closeFrame(1000))
  await aborted.opened
  t.equal(timers.pending.length, 0)
})

/** Each makes the close of a connection call a listener. */
const LISTENERS: Record<string, (t: Test, client: ManualClient, listener: () => void) => void> = {
  'a subscriber of reading:resumed' (t, _client, listener) {
    subscribe('fastify-websock:reading:resumed', listener)
    t.teardown(() => unsubscribe('fastify-websock:reading:resumed', listener))
  },
  'a stream that receives the close frame' (_t, client, listener) {
    client.socket.once('data', listener)
  }
}

for (const [title, listen] of Object.entries(LISTENERS)) {
  void t.test(`nor those that ${title} starts during the close`, async (t) => {
    let ws: any
    const { app } = await startUntyped(t, {
      schema: { websocket: { send: typed() } },
      websocketHandler: { init (_args, own) { ws = own }, handleInfo () {} }
    })
    const timers = new RealTimers()
    const asked: Array<Promise<unknown>> = []
    listen(t, await connectManually(t, app), () => timers.record(() => {
      ws.closeAt(Date.now() + HOUR_MS)
      ws.postInterval('tick', HOUR_MS)
      asked.push(ws.ask({ event: 'confirm' }, { timeoutMs: HOUR_MS }))
    }))
    ws.pause()
    ws.close(4000)
    t.equal(timers.pending.length, 0)
    await t.rejects(Promise.race([...asked, turns()]), { message: /its connection has ended/ })
  })
}

exactTest('a lease that a task renews survives a step of the clock', async (t, clock) => {
  const heartbeat = { heartbeatIntervalMs: 5_000, heartbeatTimeoutMs: MINUTE_MS }
  const { client, ws } = await startManual(t, heartbeat)
  const jump = stopDate(t)
  const renew = () => ws.closeAt(Date.now() + 45_000, 4002, 'upstream is silent')
  renew()
  for (let renewals = 0; renewals < 10; renewals++) {
    jump(MINUTE_MS)
    await clock.advance(2_000)
    renew()
  }
  t.equal(client.closeCode, undefined)
})

void t.test('no check of closeAt runs before its first minute', async (t) => {
  const { timers } = await startSession(t, HOUR_MS)
  t.equal(Math.min(...timers.pending.map((timer) => timer._idleTimeout)), MINUTE_MS)
})

for (const ms of [1_500, HOUR_MS]) {
  void t.test(`under drive, only advance reaches a closeAt that is ${ms} ms away`, async (t) => {
    const jump = stopDate(t)
    const timers = new RealTimers()
    await using driven = await drive({
      websocketHandler: {
        init (_args: unknown, ws: any) { timers.record(() => ws.closeAt(Date.now() + ms, 4000)) }
      }
    }, { timeoutMs: 20_000 })
    jump(DAY_MS)
    await timers.passMinute()
    t.equal(driven.end, undefined)
    await driven.advance(ms)
    t.strictSame(await driven.closed, { code: 4000, reason: '' })
  })
}

for (const ms of [-HOUR_MS, 0]) {
  void t.test(`closeAt with a time ${ms} ms from now discards the result of init`, async (t) => {
    stopDate(t)
    const states: unknown[] = []
    const websocketHandler: Handler = {
      init (_args, ws) {
        ws.closeAt(Date.now() + ms, 4403, 'expired')
        ws.send('private')
        return ws.push('private', 'lock')
      },
      terminate (_reason, state) { states.push(state) }
    }
    const { url } = await startRoute(t, websocketHandler)
    const client = await connect(t, url('/'))
    t.strictSame([await client.closed, client.received], [{ code: 4403, reason: 'expired' }, []])
    await using driven = await drive({ websocketHandler })
    t.strictSame([(await driven.closed).code, driven.sent], [4403, []])
    t.strictSame(states, ['lock', 'lock'])
  })
}

void t.test('a result is discarded if the time has passed before its timer fires', async (t) => {
  const jump = stopDate(t)
  const { url } = await startRoute(t, {
    async init (_args, ws) {
      ws.closeAt(Date.now() + HOUR_MS, 4403)
      await turns()
      jump(HOUR_MS)
      return ws.push('private')
    }
  })
  const client = await connect(t, url('/'))
  await t.rejects(client.next(), { message: /^closed 4403 / })
})

void t.test('closeAt with a past time in middleware rejects its mutation', async (t) => {
  const save = procedure
    .use((_input, { ws }) => ws.closeAt(Date.now() - HOUR_MS, 4403))
    .mutation({ handler: () => t.fail('the handler has run') })
  const { peer } = await start(t, { save })
  await t.rejects(peer.ask('save'), { message: /^closed 4403 / })
})

void t.test('closeAt rejects the same times as postAt', async (t) => {
  const { ws } = await startManual(t)
  for (const time of [NaN, new Date('soon'), '1893456000000', Date.now() / 1000, MINUTE_MS]) {
    t.throws(() => ws.closeAt(time as number), { code: 'FST_WEBSOCK_INVALID_TIME' })
  }
  t.throws(() => ws.closeAt(MINUTE_MS), { message: /use Date\.now\(\) \+ ms for a delay$/ })
})
