import assert from 'node:assert/strict'
import type { EngineCase } from './case.ts'
import { countUp, decode, type EngineNode, withNodes } from './node.ts'

const MAX_TOPIC_LENGTH = 1_040

/** Ordinary topics, and topics that a careless encoding would make collide. */
const TOPICS: readonly string[] = [
  ...countUp(128).map((code) => String.fromCharCode(code)),
  // Encodings in URLs.
  'room 5', 'room+5', 'room%205', 'room_5', 'room=205', 'a%2Eb',
  // Separators, patterns and hash tags of brokers.
  'a.b', 'a..b', '.a', 'a.', 'a/b', 'a:b', 'a.*', 'a.>', '**', '[a]', '[ab]', '{a}', '{a}b',
  '  ', 'a\0b', 'tab\tstop', 'line\nend', 'line\r\nend', '\\n',
  // Names with a special meaning.
  'plain', '$SYS', '$SYS.>', '_INBOX.a', '__proto__', 'constructor', 'sha256', 'sha256.a',
  // Characters that are equal after Unicode normalization or case folding.
  'é', 'e\u0301', 'É', 'ß', 'ss', 'ſ', 'я', '日本', '😀', '😁',
  '\u200b', '\ufeff', '\ufeffa', '\uffff',
  ...['x', '\u00e9', '日', '.', ' '].flatMap((character) => [
    character.repeat(MAX_TOPIC_LENGTH),
    character.repeat(MAX_TOPIC_LENGTH - 1),
    character.repeat(MAX_TOPIC_LENGTH - 1) + 'y'
  ]),
  '😀'.repeat(MAX_TOPIC_LENGTH / 2),
  '😀'.repeat(MAX_TOPIC_LENGTH / 2 - 1) + '😁'
]

/** A subscriber receives exactly the topics it is subscribed to, while it is subscribed. */
export const subscriptionCases: readonly EngineCase[] = [
  {
    name: 'topics of any characters, up to 1 040 of them, are distinct',
    run: (harness) => withNodes(harness, 3, (publisher, ...subscribers) =>
      assertDistinct(TOPICS, publisher, subscribers))
  },
  {
    name: 'no publication arrives on a topic that is not subscribed',
    run: (harness) => withNodes(harness, 2, async (publisher, subscriber) => {
      await subscriber.subscribe('wanted')
      await publisher.publish('unwanted', 1)
      await assertReceived(publisher, subscriber, 'wanted')
    })
  },
  {
    name: 'a topic that is subscribed twice delivers once, and one unsubscribe ends it',
    run: (harness) => withNodes(harness, 2, async (from, to) => {
      await to.subscribe('twice', 'twice', 'marker')
      await from.publish('twice', 1)
      await assertReceived(from, to, 'marker', 'twice')
      await to.unsubscribe('twice')
      await from.publish('twice', 2)
      await assertReceived(from, to, 'marker', 'twice', 'marker')
    })
  },
  {
    name: 'unsubscribe of a topic that is not subscribed does nothing',
    run: (harness) => withNodes(harness, 2, async (publisher, subscriber) => {
      await subscriber.subscribe('kept')
      await subscriber.unsubscribe('never')
      await subscriber.unsubscribe('never')
      await assertReceived(publisher, subscriber, 'kept')
      assert.deepEqual(subscriber.turns, ['up'])
    })
  },
  {
    name: '1 000 topics are subscribed at once, and each gets its own publication',
    run: (harness) => withNodes(harness, 2, async (from, to) => {
      const topics = countUp(1_000).map((i) => `topic ${i}`)
      await assertDistinct(topics, from, [to])
      await Promise.all(topics.map((topic) => to.unsubscribe(topic)))
    })
  },
  {
    name: 'after many alternating calls of subscribe and unsubscribe, on many topics at once, ' +
      'the last call decides',
    run: (harness) => withNodes(harness, 2, async (from, to) => {
      const topics = countUp(20).map((i) => `turning ${i}`)
      const noise = async (topic: string): Promise<void> => {
        for (const i of countUp(20)) await from.publish(topic, i)
      }
      await Promise.all(topics.flatMap((topic, i) => [turn(to, topic, 20 + i % 2), noise(topic)]))
      to.received.length = 0
      await Promise.all(topics.map((topic) => from.publish(topic, -1)))
      await to.subscribe('marker')
      await from.publish('marker', -1)
      const expected = ['marker', ...topics.filter((_, i) => i % 2 === 0)]
      await to.until(
        () => expected.every((topic) => to.payloadsOn(topic).length > 0),
        'all topics whose last turn was subscribe'
      )
      const last = to.received.filter(({ payload }) => decode(payload)[0] === -1)
      assert.deepEqual(last.map(({ topic }) => topic).sort(), expected.sort())
    })
  }
]

/**
 * Distributes the topics over the nodes, and publishes each topic's index on it. Asserts that each
 * index arrives only on its own topic.
 */
async function assertDistinct (
  topics: readonly string[], publisher: EngineNode, subscribers: readonly EngineNode[]
): Promise<void> {
  const subscriberOf = (n: number): EngineNode => subscribers[n % subscribers.length] as EngineNode
  await Promise.all(topics.map((topic, n) => subscriberOf(n).subscribe(topic)))
  await Promise.all(topics.map((topic, n) => publisher.publish(topic, n)))
  for (const node of subscribers) {
    const expected = [...topics.entries()].filter(([n]) => subscriberOf(n) === node)
    await node.receives(expected.length)
    const came = node.received.map(({ topic, payload }) => [decode(payload)[0] as number, topic])
    assert.deepEqual(came.sort(([a], [b]) => Number(a) - Number(b)), expected)
  }
}

/**
 * Alternates subscribe and unsubscribe, each after the last call has settled. Makes `count` + 1
 * calls, so that the last one is a subscribe when `count` is even.
 */
async function turn (node: EngineNode, topic: string, count: number): Promise<void> {
  for (const i of countUp(count + 1)) {
    await (i % 2 === 0 ? node.subscribe(topic) : node.unsubscribe(topic))
  }
}

/**
 * Publishes on the first of these topics, then asserts that exactly these topics have delivered,
 * one publication each.
 */
async function assertReceived (
  publisher: EngineNode,
  subscriber: EngineNode,
  ...topics: readonly [string, ...string[]]
): Promise<void> {
  await publisher.publish(topics[0], 0)
  await subscriber.receives(topics.length)
  assert.deepEqual(subscriber.topics, [...topics].sort())
}
