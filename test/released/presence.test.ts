import { createClient } from 'redis'
import t from 'tap'
import { startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { until } from '../helpers/until.ts'
import { startPresenceNode, USERS } from '../pubsub/presence-node.ts'
import { loadCurrent, loadRelease, type Release } from './release.ts'

const skip = skipWithout('redis-server')

void t.test('nodes of 0.5.0 and current nodes exchange presence snapshots', { skip }, async (t) => {
  const [released, current] = [loadRelease(t, '32e6d61e'), loadCurrent()]
  const { port } = await startRedis(t)
  const start = (release: Release) =>
    startPresenceNode(t, release.default, release.redisEngine(createClient({ socket: { port } })))
  const nodes: Array<Awaited<ReturnType<typeof start>>> = []
  for (const release of [released, current, released, current]) {
    const node = await start(release)
    t.equal(node.count(), nodes.length * USERS, 'a starting node has all entries when it is ready')
    nodes.push(node)
    node.trackUsers()
    await until(() => nodes.every(({ count }) => count() === nodes.length * USERS), 'the deltas')
  }
})
