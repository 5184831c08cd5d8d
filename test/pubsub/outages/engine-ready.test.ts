// `engineReady` on a node where some subscription is always in flight.
import type { Test } from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { keepBusy } from '../../helpers/pubsub/busy-rooms.ts'
import { startServer } from '../../helpers/server.ts'

const ROUND_TRIP_MS = 20
const TIMEOUT_MS = 100
const FOREVER_MS = 3_600_000

type Call = 'subscribe' | 'unsubscribe'

/** Starts a node that is not ready yet. A test injects faults by changing `broker`. */
async function startNode (t: Test, clock: FrozenClock) {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const broker = {
    delayOf: (_topic: string, _call: Call): number => ROUND_TRIP_MS,
    denies: (_topic: string): boolean => false
  }
  for (const call of ['subscribe', 'unsubscribe'] as const) {
    const forward = engine[call].bind(engine)
    engine[call] = async (topic) => {
      await new Promise((resolve) => { setTimeout(resolve, broker.delayOf(topic, call)) })
      if (broker.denies(topic)) throw new Error('denied')
      await forward(topic)
    }
  }
  // On the frozen clock, a drain takes its whole timeout.
  const drain = { timeoutMs: 10 }
  const { app } = await startServer(t, () => {}, { websock: { engine, drain } })

  async function wait (timeoutMs = TIMEOUT_MS): Promise<{ isReady: boolean, ms: number }> {
    const waiting = app.websock.engineReady({ timeoutMs })
    const ms = await clock.runUntilSettled(waiting)
    return { isReady: await waiting, ms }
  }
  return { app, websock: app.websock, network, engine, broker, wait }
}

async function startReadyNode (t: Test, clock: FrozenClock) {
  const node = await startNode(t, clock)
  await clock.runUntil(() => node.websock.ready())
  return node
}

const READY = { isReady: true, ms: TIMEOUT_MS }
const UNREADY = { isReady: false, ms: TIMEOUT_MS }

test('is true immediately on an idle node, and at the timeout on a busy one', async (t, clock) => {
  const { app, websock, wait } = await startReadyNode(t, clock)
  t.strictSame(await wait(), { isReady: true, ms: 0 })
  keepBusy(t, app)
  t.strictSame(await wait(), READY)
  t.equal(websock.ready(), false)
  t.equal(websock.stats().engine?.ready, false)
})

test('is true although one room opens and closes faster than a round trip', async (t, clock) => {
  const { app, websock, broker, wait } = await startReadyNode(t, clock)
  const listener = {}
  broker.delayOf = (topic, call) => {
    const opposite = call === 'subscribe' ? 'unsubscribe' : 'subscribe'
    if (topic.endsWith('lobby')) setTimeout(() => websock[opposite]('lobby', listener), 5)
    return ROUND_TRIP_MS
  }
  websock.subscribe('lobby', listener)
  keepBusy(t, app)
  t.strictSame(await wait(), READY)
})

test('is false if the timeout is shorter than two round trips', async (t, clock) => {
  const { app, wait } = await startReadyNode(t, clock)
  keepBusy(t, app)
  t.strictSame(await wait(0), { isReady: false, ms: 0 })
  t.strictSame(await wait(30), { isReady: false, ms: 30 })
})

test('is false while an earlier subscription is not active', async (t, clock) => {
  const { websock, broker, wait } = await startReadyNode(t, clock)
  const unsubscribe = websock.subscribe('lobby', {})
  await wait()
  // The engine is asked to subscribe again only in the second half of the wait.
  broker.delayOf = () => 0.7 * TIMEOUT_MS
  unsubscribe()
  websock.subscribe('lobby', {})
  t.strictSame(await wait(), UNREADY)
})

test('is false if the broker freezes during the first half of the wait', async (t, clock) => {
  const { app, broker, wait } = await startReadyNode(t, clock)
  keepBusy(t, app)
  setTimeout(() => { broker.delayOf = () => FOREVER_MS }, 0.4 * TIMEOUT_MS)
  t.strictSame(await wait(), UNREADY)
})

test('is false if the broker has frozen while the node waited for presence', async (t, clock) => {
  const earlier = await startNode(t, clock)
  await clock.runUntil(() => earlier.websock.stats().engine?.ready === true)
  const presenceMs = await clock.runUntil(() => earlier.websock.ready())

  const { websock, broker, wait } = await startNode(t, clock)
  await clock.runUntil(() => websock.stats().engine?.ready === true)
  broker.delayOf = () => FOREVER_MS
  // The only subscription in flight is from the second half of the wait.
  setTimeout(() => websock.subscribe('lobby', {}), 0.9 * presenceMs)
  t.equal((await wait(Math.round(1.5 * presenceMs))).isReady, false)
})

test('is false if the broker has not responded for a room that has closed', async (t, clock) => {
  const { app, websock, broker, wait } = await startReadyNode(t, clock)
  broker.delayOf = (topic) => topic.endsWith('lobby') ? FOREVER_MS : ROUND_TRIP_MS
  const unsubscribe = websock.subscribe('lobby', {})
  unsubscribe()
  keepBusy(t, app)
  t.strictSame(await wait(), UNREADY)
})

test('is false if a subscription is denied late in the wait', async (t, clock) => {
  const { app, websock, broker, wait } = await startReadyNode(t, clock)
  keepBusy(t, app)
  broker.denies = (topic) => topic.endsWith('secret')
  setTimeout(() => websock.subscribe('secret', {}), 0.6 * TIMEOUT_MS)
  t.strictSame(await wait(), UNREADY)
})

test('is false while the retry of a denied subscription is in flight', async (t, clock) => {
  const { websock, broker, wait } = await startReadyNode(t, clock)
  // The first topic keeps the node unready until the second has been denied.
  const delays = [2_000, ROUND_TRIP_MS]
  broker.delayOf = () => delays.shift() ?? FOREVER_MS
  broker.denies = (topic) => topic.endsWith('secret')
  websock.subscribe('lobby', {})
  setTimeout(() => websock.subscribe('secret', {}), 1_600)
  t.strictSame(await wait(3_000), { isReady: false, ms: 3_000 })
})

test('is false while the broker rejects publications', async (t, clock) => {
  const { app, websock, engine, wait } = await startReadyNode(t, clock)
  engine.publish = () => Promise.reject(new Error('denied'))
  await clock.runUntil(() => !websock.ready())
  keepBusy(t, app)
  t.strictSame(await wait(), UNREADY)
})

test('is false until the presence of the other nodes is known', async (t, clock) => {
  const { websock, wait } = await startNode(t, clock)
  await clock.runUntil(() => websock.stats().engine?.ready === true)
  t.strictSame(await wait(10), { isReady: false, ms: 10 })
})

test('is false if the broker disconnects late in the wait', async (t, clock) => {
  const { app, network, wait } = await startReadyNode(t, clock)
  keepBusy(t, app)
  setTimeout(() => network.goDown(), 0.9 * TIMEOUT_MS)
  t.strictSame(await wait(), UNREADY)
})

test('is false if the app closes', async (t, clock) => {
  const { app, websock } = await startReadyNode(t, clock)
  keepBusy(t, app)
  const waiting = websock.engineReady()
  await clock.runUntilSettled(Promise.all([app.close(), waiting]))
  t.equal(await waiting, false)
})
