// A call during a long backoff adds an attempt to connect, and changes nothing else.
import t, { type Test } from 'tap'
import { connect, createApi, readStream, type Client } from '../../../src/client/index.ts'
import {
  acknowledge, FakeClock, FakeSocket, replace, simulate, track, type Options, type Simulation
} from '../../helpers/client/simulation.ts'
import { watchCards } from '../calls/procedure-simulation.ts'

const DEFAULT_BACKOFF = { firstWaitMs: undefined, maxWaitMs: undefined } as unknown as Options
/** With the fixed `Math.random`: the delay of an extra attempt, and the longest backoff. */
const DELAY_MS = 500
const BACKOFF_MS = 5000
/** When the first backoff of that length starts, after waits of 250 ms, 500 ms and so on. */
const OUTAGE_MS = 7750

async function simulateOutage (t: Test, options?: Options): Promise<Simulation> {
  const sim = await simulate(t, { ...DEFAULT_BACKOFF, ...options }, acknowledge)
  sim.isReachable = false
  sim.socket.drop()
  await sim.clock.advance(OUTAGE_MS)
  return sim
}

/** Lets time pass, and returns the number of attempts in that time. */
async function countAttempts (sim: Simulation, ms: number): Promise<number> {
  const before = sim.sockets.length
  await sim.clock.advance(ms)
  return sim.sockets.length - before
}

const CALLS: Record<string, (client: any) => unknown> = {
  request: (client) => track(client.request({})),
  query: (client) => track((createApi(client) as any).count()),
  stream: (client) => track(readStream((createApi(client) as any).words, undefined).next()),
  join: (client) => watchCards(client)
}

for (const [kind, call] of Object.entries(CALLS)) {
  void t.test(`a ${kind} connects within a second when the server is back`, async (t) => {
    const sim = await simulateOutage(t)
    sim.isReachable = true
    call(sim.client)
    t.equal(await countAttempts(sim, DELAY_MS - 1), 0)
    t.equal(await countAttempts(sim, 1), 1)
    t.strictSame([sim.status, sim.socket.sent.length], ['open', 1])
    t.equal(await countAttempts(sim, BACKOFF_MS), 0)
  })
}

void t.test('a call during an attempt that then fails adds one attempt', async (t) => {
  for (const isBack of [true, false]) {
    await t.test(isBack ? 'the server is back' : 'it is not', async (t) => {
      const sim = await simulateOutage(t)
      const unsubscribe = sim.client.subscribe(({ status }) => {
        if (status !== 'connecting') return
        unsubscribe()
        track(sim.client.request({}))
      })
      t.equal(await countAttempts(sim, BACKOFF_MS), 1)
      sim.isReachable = isBack
      t.equal(await countAttempts(sim, DELAY_MS), 1)
      t.equal(sim.status, isBack ? 'open' : 'waiting')
      t.equal(await countAttempts(sim, BACKOFF_MS - DELAY_MS - 1), 0)
    })
  }
})

void t.test('extra attempts are 5 s apart, and leave the backoff and giveUp alone', async (t) => {
  const failures: number[] = []
  const sim = await simulateOutage(t, { giveUp: ({ attempts }) => failures.push(attempts) < 0 })
  const waiting = sim.client.getSnapshot()
  const startedAt = Date.now()
  const times: number[] = []
  sim.client.subscribe(({ status }) => {
    if (status === 'connecting') times.push(Date.now() - startedAt)
  })
  const callFor = async (ms: number): Promise<void> => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 100) {
      track(sim.client.request({}))
      await sim.clock.advance(100)
    }
  }
  await callFor(BACKOFF_MS - 100)
  t.strictSame(sim.client.getSnapshot(), waiting)
  await callFor(2 * BACKOFF_MS)
  t.strictSame(times, [500, BACKOFF_MS, 6000, 2 * BACKOFF_MS, 11_500])
  t.strictSame(failures, [1, 2, 3, 4, 5, 6, 7, 8])
})

void t.test('resends, rejoins, one-way messages and refused calls add no attempt', async (t) => {
  const sim = await simulate(t, { ...DEFAULT_BACKOFF, queue: { maxMessages: 1 } })
  track(sim.client.request({}, { retry: true }))
  watchCards(sim.client)
  await sim.settle()
  sim.isReachable = false
  sim.socket.drop()
  t.equal(await countAttempts(sim, OUTAGE_MS), 5)
  sim.client.send({})
  const refused = track(sim.client.request({}))
  t.equal(await countAttempts(sim, BACKOFF_MS - 1), 0)
  t.equal(refused.error.code, 'refused')
})

for (const [code, reason] of [[1012, ''], [1013, ''], [1008, 'rate limit']] as const) {
  void t.test(`a call adds no attempt directly after a close with ${code}`, async (t) => {
    const sim = await simulateOutage(t)
    sim.isReachable = true
    await sim.clock.advance(BACKOFF_MS)
    sim.socket.drop(code, reason)
    track(sim.client.request({}))
    t.equal(await countAttempts(sim, BACKOFF_MS - 1), 0)
  })
}

for (const options of [{ firstWaitMs: 500 }, { maxWaitMs: 10_000 }]) {
  void t.test(`a call adds no attempt if ${Object.keys(options)[0]} is set`, async (t) => {
    const sim = await simulateOutage(t, options)
    track(sim.client.request({}))
    t.equal(await countAttempts(sim, BACKOFF_MS - 1), 0)
  })
}

void t.test('the scheduled attempt replaces an extra one that hangs', async (t) => {
  const sim = await simulateOutage(t)
  await sim.clock.advance(BACKOFF_MS - 2000)
  const prototype = Object.getPrototypeOf(sim.socket)
  prototype.drop = () => {}
  track(sim.client.request({}))
  t.equal(await countAttempts(sim, 1999), 1)
  const hanging = sim.socket
  sim.isReachable = true
  t.equal(await countAttempts(sim, 1), 1)
  t.strictSame([hanging.readyState, sim.status], [3, 'open'])
})

/** Connects through a `url` function that throws during an outage, and then calls `fetchUrl`. */
async function callBeforeBackoffEnds (
  t: Test, fetchUrl: (signal: AbortSignal) => Promise<string>, options?: Options
): Promise<{ client: Client<any>, clock: FakeClock }> {
  const clock = new FakeClock(t)
  replace(t, Math, 'random', () => 0.5)
  class Socket extends FakeSocket {
    constructor () {
      super()
      queueMicrotask(() => this.accept())
    }
  }
  let isDown = true
  const client: Client<any> = connect<any>(({ signal }) => {
    return isDown ? Promise.reject(new Error('down')) : fetchUrl(signal)
  }, { WebSocket: Socket, giveUp: { attempts: 7 }, ...options } as never)
  t.teardown(() => client.close())
  await clock.advance(OUTAGE_MS + BACKOFF_MS - 2000)
  isDown = false
  track(client.request({} as never))
  return { client, clock }
}

void t.test('the scheduled attempt takes over a url function that is running', async (t) => {
  const signals: AbortSignal[] = []
  const { client, clock } = await callBeforeBackoffEnds(t, (signal) => {
    signals.push(signal)
    return new Promise((resolve) => { setTimeout(() => resolve('ws://simulated'), 3000) })
  })
  await clock.advance(DELAY_MS + 3000)
  t.strictSame(signals.map(({ aborted }) => aborted), [false])
  t.equal(client.getSnapshot().status, 'open')
})

void t.test('an attempt that was taken over times out like the scheduled one', async (t) => {
  const hang = (): Promise<string> => new Promise(() => {})
  const { client, clock } = await callBeforeBackoffEnds(t, hang, { connectTimeoutMs: 4000 })
  await clock.advance(2000 + 3999)
  t.equal(client.getSnapshot().status, 'connecting')
  await clock.advance(1)
  t.match(client.getSnapshot(), { status: 'closed', reason: 'gave up after 7 attempts: timeout' })
})

void t.test('an extra connection that closes immediately is no failure', async (t) => {
  const sim = await simulateOutage(t, { giveUp: { attempts: 7 } })
  const waiting = sim.client.getSnapshot()
  sim.isReachable = true
  track(sim.client.request({}))
  await sim.clock.advance(DELAY_MS)
  sim.socket.drop(1011)
  t.strictSame(sim.client.getSnapshot(), { ...waiting, code: 1011 })
})

void t.test('a final close of an extra connection closes the client', async (t) => {
  const sim = await simulateOutage(t)
  sim.isReachable = true
  track(sim.client.request({}))
  await sim.clock.advance(DELAY_MS)
  sim.socket.drop(4001)
  t.match(sim.client.getSnapshot(), { status: 'closed', code: 4001 })
})

void t.test('an extra connection that lasts resets the backoff', async (t) => {
  const sim = await simulateOutage(t)
  sim.isReachable = true
  track(sim.client.request({}))
  await sim.clock.advance(DELAY_MS + 5000)
  sim.socket.drop()
  t.equal(await countAttempts(sim, 250), 1)
})

void t.test('starts no timer with a negative delay when its timer is late', async (t) => {
  const sim = await simulateOutage(t)
  const timers = t.capture(globalThis, 'setTimeout', setTimeout)
  track(sim.client.request({}))
  sim.clock.skip(BACKOFF_MS + 1000)
  await sim.settle()
  t.strictSame(timers.args().filter(([, ms = 0]) => ms < 0), [])
  timers.restore()
})

void t.test('close cancels an extra attempt', async (t) => {
  const sim = await simulateOutage(t)
  track(sim.client.request({}))
  sim.client.close()
  t.equal(sim.clock.pendingTimers, 0)
})
