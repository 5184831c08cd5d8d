import Fastify from 'fastify'
import t from 'tap'
import { MemoryNetwork } from '../../../src/engines/memory-engine.ts'
import websock from '../../../src/index.ts'
import { startPresenceNode, USERS } from '../../helpers/pubsub/presence-node.ts'
import { until } from '../../helpers/until.ts'

void t.test('a node requests snapshots as soon as its own topic is subscribed', async (t) => {
  // Without periodic heartbeats, nothing else can trigger the request.
  t.capture(globalThis, 'setInterval', () => setTimeout(() => {}))
  const network = new MemoryNetwork()
  const running = await startPresenceNode(t, websock, network.createEngine())
  running.trackUsers()

  const app = Fastify()
  t.teardown(() => app.close())
  const engine = network.createEngine()
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = async (topic) => {
    if (topic.startsWith('n:')) {
      await until(() => app.websock.stats().presence.nodes === 2, 'no heartbeat')
    }
    await subscribe(topic)
  }
  await app.register(websock, { engine })
  await app.websock.engineReady()
  t.equal(app.websock.presence('room').length, USERS)
})
