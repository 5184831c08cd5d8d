import assert from 'node:assert/strict'
import type { EngineLog, NumberedMessage } from '../../server/engine.ts'
import { startOf } from '../../server/pubsub/history/cache.ts'
import type { EngineCase } from './case.ts'
import { assertChain, assertSameEntries, KEEP, numbersOf, TOPIC } from './log-assertions.ts'
import { withNodes, type EngineNode } from './node.ts'

/** `clear` and `relink` start a new chain, and notify all nodes. */
export const logResetCases: readonly EngineCase[] = [
  {
    name: 'clear deletes the entries of one topic, resets its log and notifies subscribers',
    needs: ['hasLog', 'hasClear'],
    run: (harness) =>
      withNodes(harness, 2, async (one, two) => {
        const topic = `${TOPIC} to clear`
        const otherTopic = `${TOPIC} to leave`
        const initialId = (await one.log.read(topic, undefined, 1)).newest
        const id = await one.log.append(topic, Uint8Array.of(1), KEEP)
        await one.log.append(otherTopic, Uint8Array.of(2), KEEP)
        await two.subscribe(topic)

        await fullLogOf(one).clear(topic)

        const cleared = await two.log.read(topic, undefined, 10)
        assert.deepEqual(cleared.entries, [])
        await assertResetIsPublished(two, cleared.newest)
        await one.log.append(topic, Uint8Array.of(3), KEEP)
        await assertContinuesNone(two.log, topic, [initialId, id])
        assert.deepEqual(numbersOf((await two.log.read(topic, cleared.newest, 10)).entries), [3])
        assert.deepEqual(numbersOf((await two.log.read(otherTopic, undefined, 10)).entries), [2])
      })
  },
  {
    name: 'clear resets a log that is empty',
    needs: ['hasLog', 'hasClear'],
    run: (harness) =>
      withNodes(harness, 1, async (node) => {
        const topic = `${TOPIC} that is empty`
        await fullLogOf(node).clear(topic)
        const { newest } = await node.log.read(topic, undefined, 1)
        await fullLogOf(node).clear(topic)
        await assertContinuesNone(node.log, topic, [newest])
      })
  },
  {
    name: 'a retry after clear does not restore the deleted message',
    needs: ['hasLog', 'addsOnce', 'hasClear'],
    run: (harness) =>
      withNodes(harness, 1, async (node) => {
        const topic = `${TOPIC} with retries`
        const log = fullLogOf(node)
        const withoutMark: NumberedMessage = { number: 1, payload: Uint8Array.of(1) }
        const withMark = { number: 2, mark: 'a'.repeat(22), payload: Uint8Array.of(2) }
        await log.appendOnce(topic, 'one', [withoutMark, withMark], KEEP)

        await log.clear(topic)

        const bySender = await log.appendOnce(topic, 'one', [withoutMark, withMark], KEEP)
        const byMark = await log.appendOnce(topic, 'two', [withMark], KEEP)
        assert.deepEqual([...bySender, ...byMark].map(({ isNew }) => isNew), [false, false, false])
        assert.deepEqual((await log.read(topic, undefined, 10)).entries, [])
      })
  },
  {
    name: 'relink resets a log that has lost an entry, once, and keeps all other messages',
    needs: ['hasLog', 'snapshotLog'],
    run: (harness) =>
      withNodes(harness, 2, async (one, two) => {
        const topic = `${TOPIC} after a failover`
        const log = fullLogOf(one)
        const append = (n: number): Promise<string> => log.append(topic, Uint8Array.of(n), KEEP)
        const replicated = await append(1)
        const restore = await harness.snapshotLog?.()
        const firstLost = await append(2)
        const secondLost = await append(3)
        await restore?.()
        const afterFailover = await append(4)
        await two.subscribe(topic)

        await log.relink(topic, firstLost)

        const relinked = await log.read(topic, undefined, 10)
        assert.deepEqual(numbersOf(relinked.entries), [1, 4])
        assertChain(relinked.entries, startOf(relinked))
        await assertResetIsPublished(two, relinked.newest)
        const formerIds = [replicated, firstLost, secondLost, afterFailover]
        await assertContinuesNone(log, topic, formerIds)

        // Other nodes report the same loss, each with the newest id that it has seen.
        for (const id of formerIds) await fullLogOf(two).relink(topic, id)
        assertSameEntries((await log.read(topic, undefined, 10)).entries, relinked.entries)
      })
  },
  {
    name: 'relink does nothing for an entry that is stored or has only expired',
    needs: ['hasLog', 'snapshotLog'],
    run: (harness) =>
      withNodes(harness, 1, async (node) => {
        const topic = `${TOPIC} without a loss`
        const ids: string[] = []
        for (const n of [1, 2, 3, 4]) {
          ids.push(await node.log.append(topic, Uint8Array.of(n), { ...KEEP, messages: 2 }))
        }
        for (const id of ids) await fullLogOf(node).relink(topic, id)
        const { entries } = await node.log.read(topic, undefined, 10)
        assert.deepEqual(entries.map(({ id }) => id), ids.slice(2))
      })
  }
]

/** Returns a node's log for a case whose `needs` promise the optional methods that it calls. */
function fullLogOf (node: EngineNode): Required<EngineLog> {
  return node.log as Required<EngineLog>
}

async function assertContinuesNone (
  log: EngineLog, topic: string, ids: readonly string[]
): Promise<void> {
  for (const id of ids) {
    assert.notEqual(startOf(await log.read(topic, id, 10)), id, 'the log continues no earlier id')
  }
}

async function assertResetIsPublished (subscriber: EngineNode, newestId: string): Promise<void> {
  const expected = `0-0 ${newestId} `
  const hasArrived = (): boolean =>
    subscriber.received.some(({ payload }) => Buffer.from(payload).toString() === expected)
  await subscriber.until(hasArrived, `the publication "${expected}"`)
}
