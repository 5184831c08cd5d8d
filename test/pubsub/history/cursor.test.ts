import Fastify from 'fastify'
import t from 'tap'
import type { LogEntry } from '../../../src/index.ts'
import {
  Cursor, type CursorSource, type Follower
} from '../../../src/server/pubsub/history/cursor.ts'
import { EncodedEntry } from '../../../src/server/pubsub/history/encoded-entry.ts'
import { ThrottledLogger } from '../../../src/server/logging/throttled-logger.ts'
import { usedMemory } from '../../helpers/memory.ts'
import { turns } from '../../helpers/until.ts'

void t.test('cursors that end while their client does not read retain nothing', async (t) => {
  /** Like the send queue of a socket that never drains. */
  const drainWaiters: unknown[] = []
  const follower: Follower<string> = {
    id: 'node.1',
    group: { prepareWith: () => () => 'frame', schemaHash: () => 'hash' },
    sendIfReady: () => false,
    drained: () => new Promise((resolve) => { drainWaiters.push(resolve) }),
    closeForMissedMessages: () => t.fail('there is no gap')
  }
  const references: Array<WeakRef<object>> = []
  const feed: CursorSource<string> & ConstructorParameters<typeof EncodedEntry>[0] = {
    config: { key: 'key', field: 'position', messages: 10 },
    owner: {
      hasHistory: true,
      logger: new ThrottledLogger(() => Fastify().log),
      onResume () {},
      onHistoryGap () {},
      onUnsendable () {}
    },
    withBroker: (operation) => operation(),
    async read () {
      const entry: LogEntry = { id: 'b', previous: 'a', payload: new Uint8Array() }
      references.push(new WeakRef(entry))
      return { newest: 'b', entries: [entry] }
    },
    continues: async () => false,
    positionAt: (id) => id,
    encodeForReplay: (entry, route) => new EncodedEntry(feed, entry, route),
    remove () {}
  }
  async function joinAndLeave (): Promise<void> {
    const cursor = new Cursor(feed, follower)
    references.push(new WeakRef(cursor))
    await cursor.find('', 1)
    cursor.start()
    await turns()
    cursor.end()
  }
  for (let count = 0; count < 10; count++) await joinAndLeave()
  // Collects garbage.
  await usedMemory()
  t.equal(references.filter((reference) => reference.deref() !== undefined).length, 0)
  t.equal(drainWaiters.length, 1, 'they have shared one wait')
})
