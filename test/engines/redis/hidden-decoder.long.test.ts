// `redis` before 5.11 has no `_getQueue`. These tests remove it from the installed version.
import { createClient } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { DOWN, startEngine } from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { ROUTED_CLIENTS, startShards } from './shards.ts'

const skip = skipWithout('redis-server')
const REASON = /before 5\.11, can miss that a slot of the cluster has moved.*: use `redis` 6/

void t.test('without access to the decoder of `redis`', { skip }, async (t) => {
  const { source } = await startShards(t)
  const cluster = ROUTED_CLIENTS['redis 6']({ port: source.port, map: {} })

  for (const [change, getQueue] of [
    ['no _getQueue', undefined],
    ['no decoder', () => ({})],
    ['no callbacks', () => ({ decoder: {} })]
  ] as const) {
    await t.test(`a sharded cluster stays down, and names the version: ${change}`, async (t) => {
      replaceGetQueue(t, getQueue)
      const node = await startEngine(t, redisEngine(cluster, { sharded: true }), 'down')
      t.match(node.reasons[0], { message: REASON })
      await t.rejects(node.publish('topic', 1), DOWN)
      t.strictSame(node.turns, ['down'])
    })
  }

  await t.test('a plain cluster and a single server work, without a warning', async (t) => {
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
