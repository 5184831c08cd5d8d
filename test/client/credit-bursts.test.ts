import { setMaxListeners } from 'node:events'
import t from 'tap'
import { createApi } from '../../src/client/index.ts'
import { sentValues, type CardsApi } from './procedure-simulation.ts'
import { Simulation } from './simulation.ts'

void t.test('cancellations behind a backlog leave at the pace, not in a burst', async (t) => {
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

void t.test('small messages do not push large ones out ahead of the pace', async (t) => {
  const sim = new Simulation(t)
  for (let n = 0; n < 30; n++) sim.client.send({ upload: 'x'.repeat(20_000) })
  await sim.settle()
  const uploadsBefore = sentValues(sim, 'upload').length
  for (let n = 0; n < 125; n++) {
    sim.client.send({ x: n })
    await sim.clock.advance(8)
  }
  // The pace of 50 messages of 2 kB a second.
  t.equal(sentValues(sim, 'upload').length - uploadsBefore, 5)
})

void t.test('plain messages do not bring the credit of cancellations with them', async (t) => {
  const sim = new Simulation(t)
  const api = createApi(sim.client as never) as CardsApi
  await sim.settle()
  const pages = [new AbortController(), new AbortController()] as const
  setMaxListeners(0, ...pages.map(({ signal }) => signal))
  const settled = Promise.allSettled(Array.from({ length: 300 }, (_, n) =>
    api.cards.list(n, { signal: pages[n < 100 ? 0 : 1].signal })))
  await sim.clock.advance(1000)
  pages[0].abort()
  await sim.clock.advance(100)
  sim.client.send({ n: -1 })
  pages[1].abort()
  await settled

  const sentBefore = sim.socket.sent.length
  for (let n = 0; n < 60; n++) {
    sim.client.send({ n })
    await sim.clock.advance(1000 / 60)
  }
  const sentCount = sim.socket.sent.length - sentBefore
  t.ok(sentCount >= 60 && sentCount < 100, `${sentCount} messages in one second`)
})
