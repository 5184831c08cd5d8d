import assert from 'node:assert/strict'
import type { EngineCase } from './case.ts'
import {
  callAll, countUp, encode, EngineNode, restartBroker, withDeadline, withNodes
} from './node.ts'

/** The lifecycle of an engine: `start` and `stop`. */
export const stopCases: readonly EngineCase[] = [
  {
    name: 'a second start rejects, and the engine continues',
    run: (harness) => withNodes(harness, 2, async (publisher, subscriber) => {
      const second = new EngineNode(subscriber.engine)
      await assert.rejects(withDeadline('start', subscriber.engine.start(second)))
      await subscriber.subscribe('topic')
      await publisher.publish('topic', 1)
      await subscriber.receives(1)
      assert.deepEqual([second.turns, second.received], [[], []])
    })
  },
  {
    name: 'stop settles pending calls, and the listener is not called after it',
    run: (harness) => withNodes(harness, 3, async (publisher, subscriber, witness) => {
      await Promise.all([subscriber.subscribe('stopped', 'topic'), witness.subscribe('stopped')])
      const noise = countUp(200).map((i) => publisher.publish('stopped', i))
      const { engine } = subscriber
      const calls = Promise.allSettled([
        ...countUp(20).map((i) => engine.subscribe(`more ${i}`)),
        ...countUp(20).map((i) => engine.publish('stopped', encode([1000 + i]))),
        callAll(subscriber)
      ])
      await subscriber.stop()
      const callsAtStop = [subscriber.received.length, subscriber.turns.length]
      await withDeadline('the calls in flight', calls)
      await Promise.all(noise)
      await publisher.publish('stopped', -1)
      await witness.until(() => witness.numbers.includes(-1), 'the last publication')
      assert.deepEqual([subscriber.received.length, subscriber.turns.length], callsAtStop)
    })
  },
  {
    name: 'when one engine is stopped the others continue',
    run: (harness) => withNodes(harness, 3, async (publisher, subscriber, stopped) => {
      await stopped.stop()
      await subscriber.subscribe('topic')
      await publisher.publish('topic', 2)
      await subscriber.receives(1)
    })
  },
  {
    name: 'stop settles while the broker is gone',
    needs: ['restartBroker'],
    run: (harness) => withNodes(harness, 1, async (node) => {
      let stopped: Promise<void> | undefined
      node.onStateChange = (turn) => { if (turn === 'down') stopped = node.stop() }
      await restartBroker(harness)
      await node.until(() => stopped !== undefined, 'down')
      await stopped
      assert.deepEqual(node.turns, ['up', 'down'])
    })
  },
  {
    name: 'stop settles while the broker is frozen',
    needs: ['freezeBroker', 'thawBroker'],
    run: async (harness) => {
      try {
        await withNodes(harness, 1, async (node) => {
          await node.subscribe('topic')
          await harness.freezeBroker?.()
          const calls = callAll(node)
          await node.stop()
          await withDeadline('the calls in flight', calls)
        })
      } finally {
        await harness.thawBroker?.()
      }
    }
  }
]
