// A backlog gets through a route with a `rateLimit`, which its first receipt states.
import type { Test } from 'tap'
import type { WebsocketOptions } from '../../../src/index.ts'
import { linkToRoute } from '../../helpers/client/memory-route.ts'
import { track } from '../../helpers/client/simulation.ts'
import { exactTest } from '../../helpers/frozen-clock.ts'

const range = (length: number): number[] => [...Array(length).keys()]

async function start (t: Test, websocketOptions: WebsocketOptions) {
  const handled: number[] = []
  const lost: unknown[] = []
  const link = await linkToRoute(t, {
    websocketOptions,
    websocketHandler: {
      handleIn ({ n, ref }, _state, ws) {
        handled.push(n)
        if (ref) return ws.push({ ref })
      }
    }
  }, { onLost: ({ n }, reason) => { lost.push([n, reason]) } })
  return { ...link, handled, lost }
}

exactTest('a backlog needs no time without a rateLimit', async (t, clock) => {
  const { client, handled, goOffline, goOnline } = await start(t, {})
  goOffline()
  for (const n of range(1000)) client.send({ n })
  await goOnline()
  await clock.advance(0)
  t.strictSame(handled, range(1000))
})

/** Each limit, and the seconds that it needs for 100 messages of 1,000 bytes. */
const LIMITS = [
  [{ messages: 10 }, 10],
  [{ messages: 200 }, 0.5],
  [{ messages: 1, intervalMs: 200 }, 20],
  [{ messages: 120, intervalMs: 60_000 }, 50],
  [{ bytes: 10_000 }, 10],
  [{ messages: 50, bytes: 5000 }, 20]
] as const

for (const [rateLimit, seconds] of LIMITS) {
  exactTest(`a backlog keeps to ${JSON.stringify(rateLimit)}`, async (t, clock) => {
    const { client, handled, closes, goOffline, goOnline } = await start(t, { rateLimit })
    goOffline()
    for (const n of range(100)) client.send({ n, text: 'x'.repeat(980) })
    await goOnline()
    await clock.advance(seconds * 1000)
    t.strictSame([handled, closes], [range(100), []])
  })
}

exactTest('new messages do not push large ones out above the limit', async (t, clock) => {
  const { client, handled, closes, goOffline, goOnline } =
    await start(t, { rateLimit: { bytes: 100_000 } })
  goOffline()
  for (const n of range(30)) client.send({ n, text: 'x'.repeat(20_000) })
  await goOnline()
  for (let n = 30; n < 130; n++) {
    client.send({ n })
    await clock.advance(8)
  }
  await clock.runUntil(() => handled.length === 130)
  t.strictSame([handled, closes], [range(130), []])
})

exactTest('a burst above the limit costs one close, and loses nothing', async (t, clock) => {
  const { client, handled, lost, closes } = await start(t, { rateLimit: { messages: 10 } })
  for (const n of range(100)) client.send({ n })
  await clock.advance(10_000)
  t.strictSame([handled, lost, closes], [range(100), [], ['rate limit']])
})

exactTest('requests with retry do not time out while they wait for the limit', async (t, clock) => {
  const { client, handled } = await start(t, { rateLimit: { messages: 4 } })
  const requests =
    range(40).map((n) => track(client.request({ n }, { retry: true, timeoutMs: 2000 })))
  await clock.advance(10_000)
  t.strictSame(requests.filter(({ status }) => status !== 'resolved'), [])
  t.strictSame(handled, range(40))
})

exactTest('a message above the limit on bytes fails alone', async (t, clock) => {
  const { client, handled, lost, closes } = await start(t, { rateLimit: { bytes: 1000 } })
  client.send({ n: -1, text: 'x'.repeat(2000) })
  for (const n of range(3)) client.send({ n })
  await clock.advance(5000)
  t.strictSame([handled, lost, closes], [range(3), [[-1, 'invalid']], ['rate limit']])
})

exactTest('the first backlog gets through, before the limit is known', async (t, clock) => {
  const handled: number[] = []
  const { client, closes, goOnline } = await linkToRoute(t, {
    websocketOptions: { rateLimit: { messages: 10 } },
    websocketHandler: { handleIn ({ n }) { handled.push(n) } }
  }, {}, false)
  for (const n of range(100)) client.send({ n })
  await goOnline()
  await clock.advance(10_000)
  t.strictSame([handled, closes], [range(100), ['rate limit']])
})
