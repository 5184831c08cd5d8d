import assert from 'node:assert/strict'
import { ENGINE } from '../../server/options/rules.ts'
import type { EngineCase } from './case.ts'
import { assertInOrder, countUp, type EngineNode, withNodes } from './node.ts'

const MIB = 1024 * 1024
const MESSAGES = 1_000

/** Each publication arrives, unchanged and in order. */
export const deliveryCases: readonly EngineCase[] = [
  {
    name: 'two publishers on two topics: each subscriber gets each publication once, in the ' +
      'order of its publisher',
    run: (harness) =>
      withNodes(harness, 4, async (first, second, ...subscribers) => {
        const topics = ['order 1', 'order 2']
        for (const node of subscribers) await node.subscribe(...topics)
        await Promise.all([first, second].flatMap((node, publisher) =>
          countUp(MESSAGES).flatMap((n) => topics.map((topic) => node.publish(topic, publisher, n)))
        ))
        for (const node of subscribers) {
          await node.receives(4 * MESSAGES)
          for (const topic of topics) {
            for (const publisher of [0, 1]) {
              assertInOrder(node.numbersOf(publisher, topic), 0, MESSAGES)
            }
          }
        }
      })
  },
  {
    name: 'a payload of 0 to 256 bytes of any value arrives unchanged',
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        const payloads = [
          Uint8Array.from(countUp(256)),
          ...countUp(257).map((length) => Uint8Array.from(countUp(length), (i) => 255 - i))
        ]
        await carryAll(publisher, subscriber, payloads)
      })
  },
  {
    name: 'a payload may be a view into a larger buffer',
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        const all = Uint8Array.from(countUp(100))
        const views = [all.subarray(10, 20), Buffer.from(all.buffer, 90, 10)]
        await carryAll(publisher, subscriber, views)
      })
  },
  {
    name: 'the plugin accepts the engine: it has all methods, and a maxPayloadBytes of at least ' +
      '256 KiB',
    run: async (harness) => {
      const engine = await harness.createEngine()
      assert.ok(ENGINE.validate(engine), `must be ${ENGINE.expected}, maxPayloadBytes is ` +
        `${engine.maxPayloadBytes}`)
    }
  },
  {
    name: 'a payload of maxPayloadBytes, but of at most 1 MiB, arrives unchanged',
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        const length = Math.min(publisher.engine.maxPayloadBytes, MIB)
        const payloads = [0, 1, 2].map((seed) =>
          Uint8Array.from({ length }, (_, i) => (i * 31 + (i >> 8) + seed) & 255)
        )
        await carryAll(publisher, subscriber, payloads)
      })
  },
  {
    name: 'a publisher that has subscribed gets its own publications at most once, and never ' +
      'within publish',
    run: (harness) =>
      withNodes(harness, 2, async (own, other) => {
        await Promise.all([own.subscribe('own'), other.subscribe('own')])
        const published = own.publish('own', 1)
        // Awaited below. Without this, an earlier failure would leave an unhandled rejection.
        published.catch(() => {})
        assert.equal(own.received.length + other.received.length, 0)
        await published
        await own.publish('own', 2)
        await other.receives(2)
        assert.deepEqual(own.numbers, [...new Set(own.numbers)])
      })
  }
]

async function carryAll (
  publisher: EngineNode,
  subscriber: EngineNode,
  payloads: readonly Uint8Array[]
): Promise<void> {
  await subscriber.subscribe('bytes')
  for (const payload of payloads) await publisher.engine.publish('bytes', payload)
  await subscriber.receives(payloads.length)
  for (const [i, payload] of payloads.entries()) {
    const came = subscriber.received[i]?.payload
    assert.ok(came instanceof Uint8Array)
    assert.ok(Buffer.from(payload).equals(came), `publication ${i} of ${payload.length} bytes`)
  }
}
