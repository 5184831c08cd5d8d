import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { EngineCase, EngineHarness } from './case.ts'
import {
  assertInOrder, callAll, countUp, decode, encode, type EngineNode, restartBroker, withDeadline,
  withNodes
} from './node.ts'

const RESTARTS = 2
/** An engine must detect an unresponsive broker within this time. */
const DETECTION_MS = 10_000
/** The maximum delay between the signal and the moment when the broker is frozen. */
const TOLERANCE_MS = 250
/** How long two servers are master at once. Longer than the interval between probes. */
const SPLIT_BRAIN_MS = 3_000

/** Broker faults: restarts, unresponsiveness, rejected commands and failovers. */
export const brokerCases: readonly EngineCase[] = [
  {
    name: 'the engine calls down and up by turns, each time the broker is killed and restarted',
    needs: ['restartBroker'],
    run: (harness) =>
      withNodes(harness, 2, async (...nodes) => {
        await restartOften(harness, nodes)
        for (const { turns } of nodes) {
          assert.deepEqual(turns, turns.map((_, i) => (i % 2 === 0 ? 'up' : 'down')))
        }
      })
  },
  {
    name: 'while the broker is gone, subscribe, unsubscribe and publish reject',
    needs: ['restartBroker'],
    run: (harness) =>
      withNodes(harness, 1, async (node) => {
        await node.subscribe('topic')
        let calls: ReturnType<typeof callAll> | undefined
        node.onStateChange = (turn) => { if (turn === 'down') calls = callAll(node) }
        await restartBroker(harness)
        await node.isUp(1)
        assert.ok(calls)
        const settled = await withDeadline('the calls while the broker was gone', calls)
        assert.deepEqual(settled, ['rejected', 'rejected', 'rejected'])
      })
  },
  {
    name: 'calls that are pending when the broker goes are settled at down',
    needs: ['restartBroker', 'freezeBroker'],
    run: async (harness) =>
      withNodes(harness, 1, async (node) => {
        await node.subscribe('topic')
        // These calls never get a response, because the broker is killed while frozen.
        await harness.freezeBroker?.()
        const calls = callAll(node)
        await restartBroker(harness)
        await node.until(() => node.turns.length >= 2, 'down')
        await withDeadline('the pending calls', calls)
      })
  },
  {
    name: 'after up only topics that are subscribed again deliver',
    needs: ['restartBroker'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        await subscriber.subscribe('old', 'both')
        await restartBroker(harness)
        for (const node of [publisher, subscriber]) await node.isUp(1)
        await subscriber.subscribe('both', 'new')
        for (const topic of ['old', 'both', 'new']) await publisher.publish(topic, 1)
        await subscriber.until(() => subscriber.payloadsOn('new').length > 0, 'the new topic')
        assert.deepEqual(subscriber.topics, ['both', 'new'])
      })
  },
  {
    name: 'publications during a restart arrive at most once and in order, and all arrive that ' +
      'are published when both engines are up again',
    needs: ['restartBroker'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        let wanted = subscriber.subscribe('through')
        await wanted
        subscriber.onStateChange = (turn) => {
          if (turn !== 'up') return
          wanted = subscriber.subscribe('through')
          // The broker may be killed again before it confirms. The next `up` resubscribes.
          wanted.catch(() => {})
        }
        let next = 0
        const publishNext = (): Promise<void> => publisher.publish('through', next++)
        const over = new AbortController()
        const restarts = restartOften(harness, [publisher, subscriber])
          .finally(() => over.abort())
        while (!over.signal.aborted) {
          await Promise.allSettled([publishNext(), publishNext(), publishNext()])
          await nextTurn()
        }
        await restarts
        await wanted
        const firstAfter = next
        await Promise.all(countUp(100).map(publishNext))
        await subscriber.until(
          () => decode(subscriber.received.at(-1)?.payload ?? encode([]))[0] === next - 1,
          'the last publication'
        )
        assertInOrder(subscriber.numbers, firstAfter, next)
      })
  },
  {
    name: 'the engine calls down within 10 s after the broker freezes, with the time of its ' +
      'silence, and up when the broker continues',
    needs: ['freezeBroker', 'thawBroker'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        const nodes = [publisher, subscriber]
        await subscriber.subscribe('silent')
        await harness.freezeBroker?.()
        const frozenAt = performance.now()
        const noticedMs: number[] = []
        for (const node of nodes) {
          node.onStateChange = (turn) => {
            if (turn === 'down') noticedMs.push(Math.round(performance.now() - frozenAt))
          }
        }
        const published = Promise.allSettled([publisher.engine.publish('silent', encode([1]))])
        try {
          for (const node of nodes) await node.until(() => node.turns.length > 1, 'down')
          const detected = `detected after ${noticedMs.join(', ')} ms`
          assert.ok(Math.max(...noticedMs) <= DETECTION_MS, detected)
          for (const { silentMs: [ms = 0] } of nodes) {
            const details = `silent for ${ms} ms, ${detected}`
            assert.ok(ms >= Math.min(...noticedMs) - TOLERANCE_MS, details)
          }
          assert.equal((await withDeadline('publish', published))[0]?.status, 'rejected')
        } finally {
          await harness.thawBroker?.()
        }
        for (const node of nodes) await node.isUp(1)
        await subscriber.subscribe('silent')
        await publisher.publish('silent', 2)
        await subscriber.receives(1)
        assert.deepEqual(subscriber.numbers, [2])
      })
  },
  {
    name: 'subscribe and publish reject for topics that the broker refuses, and for no others',
    needs: ['allowOnly', 'allowAll'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        try {
          await harness.allowOnly?.('allowed')
          const topics = ['refused', 'allowed', 'refused too']
          const calls = topics.map((topic) => subscriber.engine.subscribe(topic))
          const settled = await withDeadline('subscribe', Promise.allSettled(calls))
          const results = settled.map(({ status }) => status)
          assert.deepEqual(results, ['rejected', 'fulfilled', 'rejected'])
          await assert.rejects(publisher.publish('refused', 1))
          await publisher.publish('allowed', 2)
          await subscriber.receives(1)
        } finally {
          await harness.allowAll?.()
        }
        await subscriber.subscribeAnew('refused')
        await publisher.publish('refused', 3)
        await subscriber.receives(2)
        assert.deepEqual(subscriber.numbers, [2, 3])
      })
  },
  {
    name: 'the engine calls dropped or down when a permission is withdrawn, and subscribe ' +
      'rejects until the permission is back',
    needs: ['allowOnly', 'allowAll'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        await subscriber.subscribe('kept', 'withdrawn')
        try {
          await harness.allowOnly?.('kept')
          const { droppedTopics, turns } = subscriber
          await subscriber.until(
            () => droppedTopics.includes('withdrawn') || turns.includes('down'), 'dropped or down'
          )
          await subscriber.subscribeAnew('kept')
          await assert.rejects(subscriber.subscribe('withdrawn'))
        } finally {
          await harness.allowAll?.()
        }
        await subscriber.subscribeAnew('withdrawn')
        await publisher.isUp()
        for (const topic of ['kept', 'withdrawn']) await publisher.publish(topic, 1)
        await subscriber.receives(2)
        // Sorted, because the order of a publisher is only guaranteed within a topic.
        assert.deepEqual(subscriber.topics, ['kept', 'withdrawn'])
      })
  },
  {
    name: 'when another server has replaced the broker, the engine calls down, and up when it is ' +
      'connected to the new one',
    needs: ['promoteOther', 'demoteFormer'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        await subscriber.subscribe('topic')
        await harness.promoteOther?.()
        await harness.demoteFormer?.()
        for (const node of [publisher, subscriber]) await node.isUp(1)
        await withNodes(harness, 1, async (young) => {
          for (const node of [subscriber, young]) await node.subscribe('topic')
          await publisher.publish('topic', 1)
          await young.publish('topic', 2)
          for (const node of [subscriber, young]) {
            await node.receives(2)
            assert.deepEqual(node.numbers.sort(), [1, 2])
          }
        })
      })
  },
  {
    name: 'after two servers were the master at once, the engine says at least how long ago the ' +
      'first missed publication was',
    needs: ['promoteOther', 'demoteFormer'],
    run: (harness) =>
      withNodes(harness, 1, async (old) => {
        await old.subscribe('topic')
        await withDeadline('promoteOther', Promise.resolve(harness.promoteOther?.()))
        await withNodes(harness, 1, async (young) => {
          const firstAt = performance.now()
          await young.publish('topic', 0)
          // Stops early if the engine detects the failover on its own.
          while (performance.now() < firstAt + SPLIT_BRAIN_MS && !old.turns.includes('down')) {
            await old.publish('topic', 1).catch(() => {})
            await nextTurn()
          }
          await harness.demoteFormer?.()
          await old.isUp(1)
          assert.ok(
            old.numbers.includes(0) || old.missedSince <= firstAt,
            `the first publication was missed ${Math.round(old.missedSince - firstAt)} ms before ` +
            'the time that the engine names'
          )
        })
      })
  },
  {
    name: 'the engine is up after the broker has refused all commands for a moment',
    needs: ['refuseForAMoment'],
    run: (harness) =>
      withNodes(harness, 2, async (publisher, subscriber) => {
        await subscriber.subscribe('topic')
        await harness.refuseForAMoment?.()
        for (const node of [publisher, subscriber]) await node.isUp()
        await subscriber.subscribe('topic')
        await publisher.publish('topic', 1)
        await subscriber.receives(1)
      })
  }
]

/** Restarts the broker repeatedly, waiting each time until all nodes have reconnected. */
async function restartOften (harness: EngineHarness, nodes: readonly EngineNode[]): Promise<void> {
  for (let outages = 1; outages <= RESTARTS; outages++) {
    await restartBroker(harness)
    for (const node of nodes) await node.isUp(outages)
  }
}
