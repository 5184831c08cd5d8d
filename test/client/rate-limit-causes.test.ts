// The client lowers its pace after a rate limit close only if the pace was the cause.
import t from 'tap'
import { watchCards } from './procedure-simulation.ts'
import { acknowledge, simulate, Simulation } from './simulation.ts'

/** The half second of a backlog that is sent immediately, at the default rate and at half of it. */
const FULL_BURST = 25
const HALF_BURST = 12

function sendMany ({ client }: Simulation, count: number, text = ''): void {
  for (let n = 0; n < count; n++) client.send({ n, text })
}

/** Closes for the rate limit, and returns how much of a backlog the next connection starts with. */
async function measureBurstAfterClose (sim: Simulation): Promise<number> {
  sim.socket.drop(1008, 'rate limit')
  sendMany(sim, 100)
  sim.client.wake()
  await sim.settle()
  return sim.socket.sent.length
}

void t.test('keeps the rate after a burst that was not queued', async (t) => {
  const sim = await simulate(t)
  sendMany(sim, 200)
  t.equal(await measureBurstAfterClose(sim), FULL_BURST)
})

void t.test('keeps the rate after one large message that follows a backlog', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 500)
  await sim.clock.advance(20_000)
  sendMany(sim, 1, 'x'.repeat(300_000))
  t.equal(await measureBurstAfterClose(sim), FULL_BURST)
})

void t.test('keeps the rate when new messages push a backlog out faster than it', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 100)
  for (let frame = 0; frame < 100; frame++) {
    await sim.clock.advance(7)
    sendMany(sim, 1)
  }
  t.equal(await measureBurstAfterClose(sim), FULL_BURST)
})

void t.test('lowers the rate when new messages stay within it', async (t) => {
  const sim = new Simulation(t)
  sendMany(sim, 100)
  for (let frame = 0; frame < 40; frame++) {
    await sim.clock.advance(25)
    sendMany(sim, 1)
  }
  t.equal(await measureBurstAfterClose(sim), HALF_BURST)
})

for (const [messagesPerSecond, joins] of [[50, FULL_BURST], [Infinity, 40]] as const) {
  void t.test(`joins keep the rate ${messagesPerSecond} after a burst of others`, async (t) => {
    const sim = await simulate(t, { queue: { messagesPerSecond } }, acknowledge)
    for (let id = 0; id < 40; id++) watchCards(sim.client, { id })
    await sim.clock.advance(1000)
    sendMany(sim, 200)
    await sim.reconnect(1008, 'rate limit')
    t.equal(sim.socket.sent.length, joins)
  })
}

void t.test('joins keep a lower rate when they have caused the close', async (t) => {
  const sim = await simulate(t)
  sendMany(sim, 200)
  for (let id = 0; id < 40; id++) watchCards(sim.client, { id })
  sim.handle = acknowledge
  await sim.settle()
  await sim.reconnect(1008, 'rate limit')
  await sim.clock.advance(10_000)
  await sim.reconnect()
  t.equal(sim.socket.sent.length, HALF_BURST)
})
