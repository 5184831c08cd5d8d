import type { Engine } from '../../../src/index.ts'
import { NODE } from '../../../src/server/pubsub/broker/envelope.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, turns } from '../../helpers/until.ts'

test('a node requests snapshots as soon as its own topic is confirmed', async (t, clock) => {
  const network = new MemoryNetwork()
  const startNode = async (engine: Engine) =>
    (await startServer(t, () => {}, { websock: { engine } })).app.websock
  const first = await startNode(network.createEngine())
  first.track('room', 'ann')
  await clock.runUntil(() => first.ready())

  const confirmed = gate()
  const engine = network.createEngine()
  const second = await startNode({
    ...engine,
    async subscribe (topic) {
      if (topic.startsWith(NODE)) await confirmed.opened
      return engine.subscribe(topic)
    }
  })
  await clock.runUntil(() => second.stats().presence.nodes === 2)
  t.strictSame(second.presence('room'), [])
  confirmed.open()
  await turns()
  t.strictSame(second.presence('room').map(({ key }) => key), ['ann'])
})
