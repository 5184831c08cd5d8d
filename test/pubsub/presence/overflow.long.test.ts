import Fastify from 'fastify'
import { Registry } from 'prom-client'
import t, { type Test } from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import websock from '../../../src/index.ts'
import { websockMetrics } from '../../../src/metrics/index.ts'
import type { Presence } from '../../../src/server/pubsub/presence/presence.ts'
import { until } from '../../helpers/until.ts'
import { keysOf, PresenceNetwork } from './network.ts'

/** About 8,220 entries with this meta fit into the 64 MiB for other nodes. */
const META = 'x'.repeat(8000)
const OWNERS = Array.from({ length: 9 }, (_, index) => `n${index}`)

/** Starts nine nodes with `count` entries each. Only `observer` replicates, to save time. */
async function startCluster (count: number) {
  const network = new PresenceNetwork()
  const isIgnored: typeof network.isLost = ({ from, to }) =>
    from !== 'observer' && to !== 'observer'
  network.isLost = isIgnored
  const observer = network.start('observer')
  for (const name of OWNERS) {
    const node = network.start(name)
    for (let user = 0; user < count; user++) node.track(name, `${user}`, META, `${name}.0`)
  }
  await network.pass(1)
  const node = (name: string) => network.nodes.get(name) as Presence
  const loseMessagesOf = async (change: () => void) => {
    network.isLost = () => true
    change()
    await network.settle()
    network.isLost = isIgnored
  }
  return { network, observer, node, loseMessagesOf }
}

async function assertQuiet (t: Test, network: PresenceNetwork, eachSecond = (_: number) => {}) {
  network.parts = []
  for (let second = 0; second < 12; second++) {
    eachSecond(second)
    await network.pass(1)
  }
  t.equal(network.parts.length, 0, 'no snapshots')
}

void t.test('a loss is repaired at 98% of the limit, even if every entry changed', async (t) => {
  const { network, observer, node, loseMessagesOf } = await startCluster(900)
  await loseMessagesOf(() => {
    node('n0').untrackAll('n0.0')
    for (let user = 0; user < 900; user++) node('n0').track('room', `${user}`, META, 'n0.0')
  })
  await network.pass(1)
  t.strictSame([keysOf(observer, 'n0').length, keysOf(observer).length], [0, 900])
  t.strictSame(observer.stats(), { here: 0, elsewhere: 8100, nodes: 10 })
  await assertQuiet(t, network)
})

void t.test('above the limit a node stays current and quiet, and recovers below', async (t) => {
  const { network, observer, node, loseMessagesOf } = await startCluster(930)
  t.equal(observer.stats().incompleteNodes, 1)
  await loseMessagesOf(() => node('n8').untrack('n8', '0', 'n8.0'))
  await network.pass(1)
  t.notOk(keysOf(observer, 'n8').includes('0'), 'a lost leave is repaired')
  await assertQuiet(t, network, (second) => node('n0').untrack('n0', `${second}`, 'n0.0'))

  for (let user = 0; user < 200; user++) node('n1').untrack('n1', `${user}`, 'n1.0')
  await network.pass(2)
  t.strictSame(observer.stats(), { here: 0, elsewhere: 9 * 930 - 1 - 12 - 200, nodes: 10 })
  await assertQuiet(t, network)
})

void t.test('the log, the stats and a metric show the overflow', async (t) => {
  const network = new MemoryNetwork()
  const registry = new Registry()
  const warnings: string[] = []
  const stream = { write: (line: string) => { warnings.push(JSON.parse(line).msg) } }
  const observer = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => observer.close())
  await observer.register(websock, { engine: network.createEngine() })
  await observer.register(websockMetrics, { registry })
  await observer.websock.engineReady()
  t.match(await registry.metrics(), /^websocket_presence_nodes_incomplete 0$/m)

  const owners = await Promise.all(OWNERS.map(async () => {
    const app = Fastify()
    t.teardown(() => app.close())
    const engine = network.createEngine()
    // The owners need not replicate each other.
    engine.subscribe = async () => {}
    await app.register(websock, { engine })
    await app.websock.engineReady()
    return app
  }))
  for (const [index, { websock }] of owners.entries()) {
    // One node at a time, because all 64 MiB can outlast a wait on a busy machine.
    await until(() => observer.websock.stats().presence.elsewhere === index * 930, 'no replication')
    for (let user = 0; user < 930; user++) websock.track('room', `${user}`, META)
  }
  await until(() => 'incompleteNodes' in observer.websock.stats().presence, 'no overflow')
  t.match(await registry.metrics(), /^websocket_presence_nodes_incomplete [1-9]$/m)
  t.match(warnings, [/^presence of other nodes exceeds the limit/])
  t.equal(warnings.length, 1)
})
