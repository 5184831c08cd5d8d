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
