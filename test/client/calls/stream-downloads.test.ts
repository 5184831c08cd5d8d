import t from 'tap'
import { readStream } from '../../../src/client/index.ts'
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

void t.test('does not report a stream that starts late and then arrives at once', async (t) => {
  const { sim, api } = await simulateApi(t)
  const stream = readStream(api.cards.words, 1)
  let next = stream.next()
  const { ref } = lastCall(sim)
  await sim.clock.advance(600)
  for (let index = 0; index < 3; index++) {
    sim.socket.push({ $to: ref, $message: 'x'.repeat(20_000) })
    await next
    next = stream.next()
    await sim.settle()
  }
  t.strictSame(sentValues(sim, 'count'), [])
  await stream.return?.()
})

void t.test('reports parallel downloads no more often than one', async (t) => {
  const { sim, api } = await simulateApi(t)
  const downloads = Array.from({ length: 4 }, () => {
    const stream = readStream(api.cards.words, 1)
    return { stream, next: stream.next(), ref: lastCall(sim).ref }
  })
  for (let index = 0; index < 5; index++) {
    await sim.clock.advance(250)
    for (const download of downloads) {
      sim.socket.push({ $to: download.ref, $message: 'x'.repeat(20_000) })
      await download.next
      download.next = download.stream.next()
      await sim.settle()
    }
  }
  t.strictSame(sentValues(sim, 'count'), [2, 4])
  for (const { stream } of downloads) await stream.return?.()
})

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
