// The rate at which a backlog is sent to a server without receipts, which states no limit.
import { setMaxListeners } from 'node:events'
import t from 'tap'
import { createApi } from '../../../src/client/index.ts'
import { acknowledge, simulate, Simulation, track } from '../../helpers/client/simulation.ts'
import { sentValues, watchCards, type CardsApi } from '../calls/procedure-simulation.ts'

function sendMany ({ client }: Simulation, count: number): void {
  for (let n = 0; n < count; n++) client.send({ n })
}

void t.test('sends half a second of a backlog immediately, then 50 per second', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 100)
  await sim.settle()
  t.equal(sim.socket.sent.length, 25)
  await sim.clock.advance(1000)
  t.equal(sim.socket.sent.length, 75)
})

void t.test('sends a backlog at queue.messagesPerSecond', async (t) => {
  const sim = new Simulation(t, { queue: { messagesPerSecond: 10 } })
  sendMany(sim, 100)
  await sim.clock.advance(1000)
  t.equal(sim.socket.sent.length, 15)
})

void t.test('sends the whole backlog immediately at a rate of Infinity', async (t) => {
  const sim = new Simulation(t, { queue: { messagesPerSecond: Infinity } })
  sendMany(sim, 1000)
  await sim.settle()
  t.equal(sim.socket.sent.length, 1000)
})

void t.test('does not pace messages while nothing is queued', async (t) => {
  const sim = await simulate(t)
  sendMany(sim, 500)
  t.equal(sim.socket.sent.length, 500)
})

void t.test('sends a queued message for each new one, in order', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 30)
  await sim.settle()
  for (let n = 30; n < 130; n++) t.equal(sim.client.send({ n }), 'queued')
  t.strictSame(sim.socket.sent.map(({ n }) => n), [...Array(125).keys()])
})

void t.test('new messages do not speed up a backlog if the rate is set', async (t) => {
  const sim = new Simulation(t, { queue: { messagesPerSecond: 50 } })
  sendMany(sim, 30)
  await sim.settle()
  sendMany(sim, 100)
  t.equal(sim.socket.sent.length, 25)
})

void t.test('sends the cancellations behind a backlog at the pace, not in a burst', async (t) => {
  const sim = new Simulation(t)
  const api = createApi(sim.client as never) as CardsApi
  const page = new AbortController()
  setMaxListeners(0, page.signal)
  const queries = Array.from({ length: 300 }, (_, n) => api.cards.list(n, { signal: page.signal }))
  const settled = Promise.allSettled(queries)
  await sim.settle()
  await sim.clock.advance(3000)
  const startedCount = sentValues(sim, '$call').length

  page.abort()
  await settled
  await sim.clock.advance(1000)
  t.equal(sentValues(sim, '$leave').length, 50)
  await sim.clock.advance(3000)
  t.equal(sentValues(sim, '$leave').length, startedCount)
})

void t.test('continues on received frames when timers are throttled', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 40)
  await sim.settle()
  sim.clock.skip(1000)
  sim.socket.push({})
  t.equal(sim.socket.sent.length, 40)
})

void t.test('halves the rate after each rate limit close', async (t) => {
  const sim = new Simulation(t, { queue: { messagesPerSecond: 80 } })
  sendMany(sim, 200)
  await sim.settle()
  sim.socket.drop(1008, 'rate limit')
  sim.client.wake()
  await sim.settle()
  await sim.reconnect(1008, 'rate limit')
  t.strictSame(sim.sockets.map(({ sent }) => sent.length), [40, 20, 10])
})

void t.test('falls back from Infinity to the default rate after a rate limit close', async (t) => {
  const sim = await simulate(t, { queue: { messagesPerSecond: Infinity } })
  for (let n = 0; n < 100; n++) track(sim.client.request({ n }, { retry: true }))
  await sim.reconnect(1008, 'rate limit')
  t.equal(sim.socket.sent.length, 25)
})

for (const [idleMs, burst] of [[4000, 12], [6000, 25]] as const) {
  void t.test(`a burst has ${burst} messages ${idleMs} ms after a rate limit close`, async (t) => {
    const sim = await simulate(t)
    await sim.reconnect(1008, 'rate limit')
    await sim.clock.advance(idleMs)
    sim.socket.push({})

    sim.socket.drop()
    sendMany(sim, 100)
    sim.client.wake()
    await sim.settle()
    t.equal(sim.socket.sent.length, burst)
  })
}

void t.test('sends rejoins at the lower rate', async (t) => {
  const sim = await simulate(t)
  for (let id = 0; id < 40; id++) watchCards(sim.client, { id })
  sim.handle = acknowledge
  await sim.reconnect(1008, 'rate limit')
  t.equal(sim.socket.sent.length, 12)
  await sim.clock.advance(2000)
  t.strictSame(sim.socket.sent.map(({ input }) => input.id), [...Array(40).keys()])
})
