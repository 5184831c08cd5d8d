// The delays between attempts to connect, and giving up.
import t from 'tap'
import type { Failure } from '../../../src/client/index.ts'
import { connect, startScripted, until } from '../../helpers/client/connect.ts'
import {
  RECONNECT_MS, replace, simulate, Simulation, type Options
} from '../../helpers/client/simulation.ts'

const HOUR_MS = 3_600_000

/** Records the delay of each wait. In a simulation it is half of its ceiling. */
function recordDelays ({ client }: Simulation): number[] {
  const delays: number[] = []
  client.subscribe((state) => {
    if (state.status === 'waiting') delays.push(state.until - Date.now())
  })
  return delays
}

void t.test('doubles the delay with each failure, up to maxWaitMs', async (t) => {
  const sim = new Simulation(t, { firstWaitMs: 100, maxWaitMs: 3000, giveUp: {} })
  sim.isReachable = false
  const delays = recordDelays(sim)
  await sim.clock.advance(4000)
  t.strictSame(delays, [50, 100, 200, 400, 800, 1500, 1500])
})

void t.test('stays at maxWaitMs after more failures than a number can double', async (t) => {
  const sim = new Simulation(t, { firstWaitMs: 2, maxWaitMs: 2, giveUp: {} })
  sim.isReachable = false
  const delays = recordDelays(sim)
  await sim.clock.advance(1100)
  t.strictSame([...new Set(delays)], [1])
})

void t.test('draws the delay at random from the whole range', async (t) => {
  const sim = await simulate(t, { firstWaitMs: 1000, maxWaitMs: 1000 })
  const delays = recordDelays(sim)
  for (const random of [0, 0.1, 0.9]) {
    Math.random = () => random
    sim.socket.drop()
    await sim.clock.advance(1000)
  }
  t.strictSame(delays, [0, 100, 900])
})

for (const code of [1012, 1013]) {
  void t.test(`${code} raises the ceiling to ten times the first, within maxWaitMs`, async (t) => {
    const sim = await simulate(t, { firstWaitMs: 100, maxWaitMs: 3000 })
    const delays = recordDelays(sim)
    for (let closes = 0; closes < 6; closes++) {
      sim.socket.drop(code)
      await sim.clock.advance(2000)
    }
    t.strictSame(delays, [500, 500, 500, 500, 800, 1500])
  })
}

void t.test('by default, it waits at most 10 s, and gives up after about 80 s', async (t) => {
  const defaults = { firstWaitMs: undefined, maxWaitMs: undefined } as unknown as Options
  const sim = new Simulation(t, defaults)
  sim.isReachable = false
  const delays = recordDelays(sim)
  await sim.clock.advance(77_749)
  t.strictSame([...new Set(delays)], [250, 500, 1000, 2000, 4000, 5000])
  t.equal(sim.status, 'waiting')
  await sim.clock.advance(1)
  t.equal(sim.status, 'closed')
})

void t.test('resets the failure count after a connection of five seconds', async (t) => {
  const sim = await simulate(t)
  const attempts: number[] = []
  sim.client.subscribe((state) => {
    if (state.status === 'connecting') attempts.push(state.attempt)
  })
  for (const lifetimeMs of [0, 4999, 5000, 0]) {
    await sim.clock.advance(lifetimeMs)
    await sim.reconnect()
  }
  t.strictSame(attempts, [2, 3, 2, 3])
})

void t.test('gives up after 20 attempts when it has never connected', async (t) => {
  const server = await startScripted(t, () => {}, (socket) => {
    // Not 401, which Node retries automatically.
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')
    return true
  })
  const client = connect(t, server.url, { firstWaitMs: 1, maxWaitMs: 2 })
  t.strictSame(await until(client, 'closed'), {
    status: 'closed',
    code: 1006,
    reason: 'gave up after 20 attempts: failed'
  })
  t.equal(server.upgrades, 20)
})

void t.test('gives up after an hour when it has been connected', async (t) => {
  const sim = await simulate(t, { maxWaitMs: 30_000 })
  sim.isReachable = false
  sim.socket.drop()
  await sim.clock.advance(HOUR_MS - 1)
  t.equal(sim.status, 'waiting')
  await sim.clock.advance(15_000)
  t.match(sim.client.getSnapshot(), { status: 'closed', reason: /^gave up after \d+ attempts/ })
})

for (const [giveUp, attempts] of [[{ attempts: 3 }, 3], [{ afterMs: 0 }, 1]] as const) {
  void t.test(`gives up as ${JSON.stringify(giveUp)} says`, async (t) => {
    const sim = new Simulation(t, { giveUp })
    sim.isReachable = false
    await sim.clock.advance(10_000)
    t.strictSame([sim.status, sim.sockets.length], ['closed', attempts])
  })
}

void t.test('gives up when the giveUp function returns true', async (t) => {
  const failures: Failure[] = []
  const sim = new Simulation(t, { giveUp: (failure) => failures.push(failure) === 2 })
  sim.isReachable = false
  await sim.clock.advance(10_000)
  t.equal(sim.status, 'closed')
  t.strictSame(failures, [
    { code: 1006, reason: '', attempts: 1, elapsedMs: 0, opened: false },
    { code: 1006, reason: '', attempts: 2, elapsedMs: RECONNECT_MS, opened: false }
  ])
})

void t.test('does not count a night of sleep towards giving up', async (t) => {
  const sim = await simulate(t)
  sim.isReachable = false
  sim.socket.drop()
  sim.clock.sleep(8 * HOUR_MS)
  await sim.clock.advance(3 * RECONNECT_MS)
  sim.isReachable = true
  await sim.clock.advance(RECONNECT_MS)
  t.equal(sim.status, 'open')
})

void t.test('does not give up while the browser is offline', async (t) => {
  const navigator = { onLine: false }
  replace(t, globalThis, 'navigator', navigator)
  const sim = new Simulation(t, { giveUp: () => true })
  sim.isReachable = false
  await sim.clock.advance(20 * RECONNECT_MS)
  t.equal(sim.status, 'waiting')

  navigator.onLine = true
  await sim.clock.advance(RECONNECT_MS)
  t.match(sim.client.getSnapshot(), { status: 'closed', reason: /^gave up after 1 attempts/ })
})

void t.test('accepts times that are too long for setTimeout', async (t) => {
  const server = await startScripted(t, ({ socket }) => socket.on('message', (data) => {
    // An overflowing timer would fire after 1 ms, and its grace period would end 100 ms later.
    setTimeout(() => socket.send(String(data)), 150)
  }))
  await Promise.all([Infinity, 3e9].map(async (ms) => {
    const ping = { intervalMs: ms, timeoutMs: ms }
    const client = connect(t, server.url, { connectTimeoutMs: ms, ping })
    const response = await client.request({ event: 'late', ref: 'a' }, { timeoutMs: ms })
    t.strictSame(response, { event: 'late', ref: 'a' })
  }))
})
