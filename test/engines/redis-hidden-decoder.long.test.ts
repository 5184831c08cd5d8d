// `redis` before 5.11 has no `_getQueue`. These tests remove it from the installed version.
import { createClient } from 'redis5'
import t, { type Test } from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startEngine } from '../helpers/engines.ts'
import { ROUTED_CLIENTS, startShards } from '../helpers/redis-shards.ts'
import { turns } from '../helpers/until.ts'

const skip = skipWithout('redis-server')
const WARNING = /can silently stop receiving broadcasts and revocations: use a version from 5\.11/

void t.test('without access to the decoder of `redis`', { skip }, async (t) => {
  const { source, moveSlotOf } = await startShards(t)
  const cluster = ROUTED_CLIENTS['redis 5']({ port: source.port, map: {} })

  for (const [change, getQueue] of [
    ['no _getQueue', undefined],
    ['no decoder', () => ({})],
    ['no callbacks', () => ({ decoder: {} })]
  ] as const) {
    await t.test(`a sharded cluster works, and warns once: ${change}`, async (t) => {
      replaceGetQueue(t, getQueue)
      const node = await startEngine(t, redisEngine(cluster, { sharded: true }))
      await node.subscribe('topic')
      await source.admin.ask('CLIENT', 'KILL', 'TYPE', 'pubsub')
      await node.isUp(1)
      await node.subscribe('topic', 'other')
      await node.unsubscribe('other')
      await node.publish('topic', 1)
      await node.receives(1)
      t.equal(node.warnings.length, 1)
      t.match(node.warnings[0], { message: WARNING })
    })
  }

  await t.test('a move on an idle connection is still reported', async (t) => {
    replaceGetQueue(t, undefined)
    const node = await startEngine(t, redisEngine(cluster, { sharded: true }))
    const topics = ['{first}', '{second}', '{third}']
    await node.subscribe(...topics)
    // A move that coincides with a probe is missed.
    for (const topic of topics) {
      await moveSlotOf(topic)
      await turns()
    }
    await node.isUp(1)
    t.match(node.reasons[0], { message: 'A slot of the Redis cluster has moved' })
  })

  await t.test('neither a plain cluster nor a single server warns', async (t) => {
    replaceGetQueue(t, undefined)
    const single = createClient({ socket: { host: '127.0.0.1', port: source.port } })
    for (const engine of [redisEngine(cluster), redisEngine(single, { sharded: true })]) {
      const node = await startEngine(t, engine)
      await node.subscribe('topic')
      await node.publish('topic', 1)
      await node.receives(1)
      t.strictSame(node.warnings, [])
    }
  })
})

function replaceGetQueue (t: Test, replacement: unknown): void {
  let prototype = createClient() as any
  while (!Object.hasOwn(prototype, '_getQueue')) prototype = Object.getPrototypeOf(prototype)
  const original = prototype._getQueue
  prototype._getQueue = replacement
  t.teardown(() => { prototype._getQueue = original })
}
