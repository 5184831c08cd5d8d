import t from 'tap'
import { readStream } from '../../src/client/index.ts'
import { lastCall, sentValues, simulateApi } from './procedure-simulation.ts'

const CASES = [
  ['reports a download every 500 ms, long before half of its window', 20_000, [2, 4]],
  ['does not report small messages that often', 100, []]
] as const

for (const [title, bytes, counts] of CASES) {
  void t.test(title, async (t) => {
    const { sim, api } = await simulateApi(t)
    const stream = readStream(api.cards.words, 1)
    let next = stream.next()
    const { ref } = lastCall(sim)
    for (let index = 0; index < 5; index++) {
      await sim.clock.advance(250)
      sim.socket.push({ $to: ref, $message: 'x'.repeat(bytes) })
      await next
      next = stream.next()
      await sim.settle()
    }
    t.strictSame(sentValues(sim, 'count'), counts)
    await stream.return?.()
  })
}
