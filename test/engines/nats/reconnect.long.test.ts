// The engine's probe runs on a fake `setInterval`, which is global, so these tests run one by one.
import { mock } from 'node:test'
import t, { type Test } from 'tap'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { startNats } from '../../helpers/brokers.ts'
import { openNats, startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { turns } from '../../helpers/until.ts'

const skip = skipWithout('nats-server')

/** How long a server may take to answer. */
const PATIENCE_SECONDS = 6
/** The documented time limit for detecting an unresponsive broker. */
const DETECTION_SECONDS = 10

async function passSeconds (seconds: number): Promise<void> {
  for (let passed = 0; passed < seconds; passed++) {
    mock.timers.tick(1_000)
    await turns()
  }
}

/** Returns an engine that has reconnected, and whose new connection has not been probed yet. */
async function reconnectAfter (t: Test, outageSeconds: number) {
  const proxy = await startProxy(t, (await startNats(t)).port)
  const connection = await openNats(t, proxy.port, { ignoreClusterUpdates: true })
  mock.timers.enable({ apis: ['setInterval'] })
  t.teardown(() => mock.timers.reset())
  const node = await startEngine(t, natsEngine(connection))

  proxy.disconnect()
  await node.until(() => node.turns.includes('down'), 'down')
  await passSeconds(outageSeconds)
  proxy.reconnect()
  await node.isUp(1)
  return { node, proxy }
}

for (const outageSeconds of [1, 5, 6, 12]) {
  const after = `after an outage of ${outageSeconds} s`

  void t.test(`${after}, a slow server causes no second outage`, { skip }, async (t) => {
    const { node, proxy } = await reconnectAfter(t, outageSeconds)
    const resume = proxy.pause()
    await passSeconds(PATIENCE_SECONDS)
    t.strictSame(node.turns, ['up', 'down', 'up'])

    resume()
    await node.subscribe('topic')
    await node.publish('topic', 1)
    await node.receives(1)
    t.strictSame(node.numbers, [1])
  })

  void t.test(`${after}, a dead server is detected in time`, { skip }, async (t) => {
    const { node, proxy } = await reconnectAfter(t, outageSeconds)
    proxy.blackHole()
    await passSeconds(DETECTION_SECONDS)
    t.strictSame(node.turns, ['up', 'down', 'up', 'down'])
    t.match(node.reasons.at(-1), { message: 'NATS does not answer' })
  })
}
