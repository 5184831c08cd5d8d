import t from 'tap'
import { readStream } from '../../../src/client/index.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

void t.test('a stream reports its progress while its window is still in transit', async (t) => {
  const { sim, api } = await simulateApi(t)
  const stream = readStream(api.cards.words, 1)
  // Half of the window would take longer than the server's default `stallTimeoutMs`.
  for (let seconds = 2; seconds <= 30; seconds += 2) {
    const next = stream.next()
    await sim.clock.advance(2000)
    sim.socket.push({ $to: lastCall(sim).ref, $message: seconds })
    await next
  }
  t.strictSame(sentValues(sim, 'count'), [5, 10])
})
