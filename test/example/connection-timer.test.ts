import type { Test } from 'tap'
import { connect, type Client } from '../helpers/client.ts'
import { startPlugin } from '../helpers/example/plugins.ts'
import { test } from '../helpers/frozen-clock.ts'

const PATH = '/ws/connection_timer'

test('an alert reports the whole interval although its timer fires early', async (t, clock) => {
  const client = await connectToTimer(t)
  // From here on, each timer fires 1 ms early by this clock. The frozen clock restores it.
  const { now } = performance
  performance.now = () => now() - 1
  for (const seconds of [15, 30]) {
    await clock.advance(15_000)
    t.equal(await client.next(), `Alert for ${PATH} after ${seconds}s.`)
  }
})

test('an alert reports the whole interval although `init` was paused', async (t, clock) => {
  const { now } = performance
  const { setInterval } = globalThis
  // The process loses 20 ms right after it has started the timer.
  function startAndPause (task: () => void, ms: number) {
    if (ms === 2000) performance.now = () => now() + 20
    return setInterval(task, ms)
  }
  Object.assign(globalThis, { setInterval: startAndPause })
  const client = await connectToTimer(t, '?everyMs=2000')
  performance.now = now
  await clock.advance(2000)
  t.equal(await client.next(), `Alert for ${PATH} after 2s.`)
})

test('an alert rounds down', async (t, clock) => {
  const client = await connectToTimer(t, '?everyMs=1990')
  await clock.advance(1990)
  t.equal(await client.next(), `Alert for ${PATH} after 1s.`)
})

test('a response rounds down', async (t, clock) => {
  const client = await connectToTimer(t)
  await clock.advance(1999)
  t.equal(await client.ask('request_timer'), `Connected to ${PATH} for 1s.`)
})

/** Resolves when `init` has started the timer. */
async function connectToTimer (t: Test, query = ''): Promise<Client> {
  const server = await startPlugin(t, 'connection-timer/connection-timer', {
    websock: { heartbeatIntervalMs: 0 }
  })
  const client = await connect(t, server.url(PATH + query))
  await client.ask('request_timer')
  return client
}
