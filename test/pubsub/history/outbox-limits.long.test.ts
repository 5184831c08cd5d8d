import t from 'tap'
import { topic } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { MIB, retainedBy } from '../../helpers/memory.ts'
import { SkippingClock, startMemoryNode } from '../../helpers/pubsub/kept-nodes.ts'
import { until } from '../../helpers/until.ts'
import { broadcastUntil, describe, KEEP, TOLERANCE } from './memory-helpers.ts'

void t.test('a burst of 50,000 small broadcasts is stored completely', async (t) => {
  const node = await startMemoryNode(t)
  const text = 'x'.repeat(40)
  for (const n of countUp(50_000)) void node.broadcastOnce(n, undefined, text)
  t.match(node.stats(), { held: 50_000, lost: 0 })
  // Each wait has a limit against hanging, which the whole flush can exceed on a busy machine.
  for (let held = node.stats().held; held > 0; held = node.stats().held) {
    await until(() => node.stats().held < held, 'progress of the flush')
  }
  t.equal(node.stats().lost, 0)
})

for (const [name, topicCount] of [['one topic', 1], ['a topic each', Infinity]] as const) {
  void t.test(`an outage retains 16 MiB for small messages in ${name}`, async (t) => {
    const { app, network, stats } = await startMemoryNode(t)
    network.goDown()
    const retained = await retainedBy(() => broadcastUntil(app, topicCount, () => stats().lost > 0))
    t.ok(retained < TOLERANCE * 16 * MIB, describe(retained))
  })
}

void t.test('an unresponsive broker retains 64 MiB for small messages', async (t) => {
  const clock = new SkippingClock(t)
  const { app, log, stats } = await startMemoryNode(t)
  log.appendOnce = () => new Promise(() => {})
  const text = 'x'.repeat(1_000)
  const retained = await retainedBy(async () => {
    while (stats().lost === 0) void app.websock.broadcast(topic('room', { keep: KEEP }), { text })
    await clock.advance(8_100)
  })
  t.ok(retained < TOLERANCE * 64 * MIB, describe(retained))
  const closed = app.close()
  await clock.advance(5_100)
  await closed
})
