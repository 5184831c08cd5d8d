// The engine sees the notice of a moved slot through undocumented parts of both clients, so these
// tests fail when a client changes them: see "Moved slots" in src/engines/redis/README.md.
import { Redis as Ioredis } from 'ioredis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { EngineNode } from '../../../src/testing/engines/node.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { DOWN, startEngine } from '../../helpers/brokers/engines.ts'
import { REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startHeldWire } from './held-wire.ts'
import { ROUTED_CLIENTS, startShards } from './shards.ts'

type Wire = Awaited<ReturnType<typeof startHeldWire>>

const skip = skipWithout('redis-server')
const HAS_MOVED = { message: 'A slot of the Redis cluster has moved' }
const PING = /ping/i
// Each test has its own brokers, and mostly waits.
t.jobs = 4

/**
 * What a node does just before the slot of a topic moves. Each returns the request that is then in
 * flight. The slots of `stays` and `leaves` never move.
 */
const PENDING: Readonly<Record<string, (node: EngineNode, topic: string) => RegExp>> = {
  'a probe': () => PING,
  'a subscription': (node) => send(node.subscribe('{stays} too'), /ssubscribe/),
  'a subscription in that slot': (node, topic) =>
    send(node.subscribe(`${topic} too`), /ssubscribe/),
  'an unsubscription': (node) => send(node.unsubscribe('{leaves}'), /sunsubscribe/)
}

for (const [name, create] of Object.entries(ROUTED_CLIENTS)) {
  void t.test(`${name}: a moved slot is reported as a gap`, { skip }, async (t) => {
    const shards = await startShards(t)
    let topics = 0

    async function start (t: Test, prefix = 'websock:') {
      const wire = await startHeldWire(t, shards.source.port)
      const client = create(shards.routeThrough(wire.port))
      const node = await startEngine(t, redisEngine(client, { sharded: true, prefix }))
      return { wire, node, topic: `{topic ${++topics}}` }
    }

    /** Moves the slot behind a held wire, and lets the node send a probe before it can notice. */
    async function moveUnnoticed (wire: Wire, topic: string): Promise<number> {
      await shards.moveSlotOf(topic)
      const movedAt = performance.now()
      await wire.untilHeld(PING)
      wire.release()
      return movedAt
    }

    await t.test('on a quiet node', async (t) => {
      const { node, topic } = await start(t)
      await node.subscribe(topic)
      await shards.moveSlotOf(topic)
      await assertRecovers(t, node, topic, performance.now())
      t.match(node.reasons, [HAS_MOVED])
    })

    for (const [pending, begin] of Object.entries(PENDING)) {
      await t.test(`while ${pending} is pending`, async (t) => {
        const { wire, node, topic } = await start(t)
        await node.subscribe(topic, '{stays}', '{leaves}')
        wire.hold()
        await wire.untilHeld(begin(node, topic))
        await assertRecovers(t, node, topic, await moveUnnoticed(wire, topic))
        t.match(node.reasons, [HAS_MOVED])
      })
    }

    await t.test('after the node has left all topics, and joined the same one again', async (t) => {
      const { wire, node, topic } = await start(t)
      await node.subscribe(topic)
      await node.unsubscribe(topic)
      await node.subscribe(topic, '{stays}')
      wire.hold()
      await wire.untilHeld(PING)
      await assertRecovers(t, node, topic, await moveUnnoticed(wire, topic))
      t.match(node.reasons, [HAS_MOVED])
    })

    await t.test('if the notice passes for the reply to leaving that very topic', async (t) => {
      const { wire, node, topic } = await start(t)
      await node.subscribe(topic, '{stays}')
      wire.hold()
      await wire.untilHeld(send(node.unsubscribe(topic), /sunsubscribe/))
      await assertRecovers(t, node, topic, await moveUnnoticed(wire, topic))
    })

    await t.test('if that topic is the last one, and the node joins another', async (t) => {
      const { wire, node, topic } = await start(t)
      await node.subscribe(topic)
      wire.hold()
      await wire.untilHeld(send(node.subscribe('{stays}'), /ssubscribe/))
      await wire.untilHeld(send(node.unsubscribe(topic), /sunsubscribe/))
      await shards.moveSlotOf(topic)
      wire.release()
      await assertRecovers(t, node, '{stays}', performance.now())
    })

    await t.test('if that topic is the last one, and the node joins it again', async (t) => {
      const { wire, node, topic } = await start(t)
      await node.subscribe(topic)
      wire.hold()
      await wire.untilHeld(send(node.unsubscribe(topic), /sunsubscribe/))
      await wire.untilHeld(send(node.subscribe(topic), /ssubscribe/))
      await shards.moveSlotOf(topic)
      wire.release()
      await assertRecovers(t, node, topic, performance.now())
    })

    await t.test('but joining and leaving is no outage', async (t) => {
      // The server names the channels of this prefix differently than the engine.
      const { node, topic } = await start(t, 'half \ud83d:')
      for (let round = 0; round < 3; round++) {
        await node.subscribe(topic, '{leaves}')
        await Promise.all([
          node.unsubscribe(topic), node.subscribe(topic), node.unsubscribe(topic),
          node.unsubscribe('{leaves}')
        ])
      }
      await node.subscribe(topic)
      t.strictSame([node.turns, node.warnings], [['up'], []])
    })
  })
}

for (const { name, create } of REDIS_CLIENTS) {
  void t.test(`${name}: a move is reported after a reconnect`, { skip }, async (t) => {
    const { source, moveSlotOf } = await startShards(t)
    const wire = await startHeldWire(t, source.port)
    const node = await startEngine(t, redisEngine(create(wire.port), { sharded: true }))
    await node.subscribe('{topic}')
    wire.hold()
    const isRejected = t.rejects(node.unsubscribe('{topic}'), DOWN)
    await wire.untilHeld(/sunsubscribe/)
    await source.admin.ask('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await isRejected
    wire.release()
    await node.isUp(1)

    await node.subscribe('{topic}', '{stays}')
    wire.hold()
    await wire.untilHeld(PING)
    await moveSlotOf('{topic}')
    wire.release()
    await node.until(() => node.reasons.length === 2, 'the second outage')
    t.match(node.reasons[1], HAS_MOVED)
  })
}

void t.test('a reply that arrives after commandTimeout is no outage', { skip }, async (t) => {
  const wire = await startHeldWire(t, (await startRedis(t)).port)
  const client = new Ioredis(wire.port, '127.0.0.1', { lazyConnect: true, commandTimeout: 2_000 })
  const node = await startEngine(t, redisEngine(client, { sharded: true }))
  await node.subscribe('leaves')
  wire.hold()
  await t.rejects(node.unsubscribe('leaves'), { message: 'Command timed out' })
  wire.release()
  await node.subscribe('topic')
  t.strictSame(node.turns, ['up'])
})

/** Lets a call run that the coming outage may reject, and returns its request. */
function send (call: Promise<void>, request: RegExp): RegExp {
  void Promise.allSettled([call])
  return request
}

/** Asserts one outage that begins before the move, after which the topic works again. */
async function assertRecovers (
  t: Test, node: EngineNode, topic: string, movedAt: number
): Promise<void> {
  await node.isUp(1)
  t.ok(node.missedSince <= movedAt, 'the gap covers the move')
  await node.subscribe(topic)
  await node.publish(topic, 1)
  await node.receives(1)
  t.strictSame([node.turns, node.warnings], [['up', 'down', 'up'], []])
}
