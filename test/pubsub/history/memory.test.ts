import Fastify from 'fastify'
import t from 'tap'
import type { EngineLog, LogEntry } from '../../../src/index.ts'
import { ThrottledLogger } from '../../../src/server/logging/throttled-logger.ts'
import {
  Cursor, type CursorSource, type Follower
} from '../../../src/server/pubsub/history/cursor.ts'
import { EncodedEntry } from '../../../src/server/pubsub/history/encoded-entry.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { MIB, retainedBy, usedMemory } from '../../helpers/memory.ts'
import { startNode } from '../../helpers/pubsub/kept-nodes.ts'
import { join, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { turns } from '../../helpers/until.ts'
import { broadcastUntil, describe, TOLERANCE } from './memory-helpers.ts'

void t.test('maxKeptBytes bounds the memory of small messages', async (t) => {
  const maxKeptBytes = 4 * MIB
  const { app } = await startRooms(t, { maxKeptBytes })
  const retained = await retainedBy(() => broadcastUntil(app, 100, (n) => n === 12_000))
  t.ok(app.websock.stats().kept.bytes > maxKeptBytes / 2, 'the cache is full')
  t.ok(retained < TOLERANCE * maxKeptBytes, describe(retained))
})

void t.test('the cache does not retain the chunks that an engine has read', async (t) => {
  const engine = new MemoryNetwork({ log: true }).createEngine()
  const log = engine.log as EngineLog
  const { read } = log
  log.read = async (...args) => {
    const { newest, entries } = await read(...args)
    return {
      newest,
      entries: entries.map((entry) => {
        const chunk = Buffer.concat([entry.payload], 64 * 1024)
        return { ...entry, payload: chunk.subarray(0, entry.payload.length) }
      })
    }
  }
  const node = await startNode(t, engine)
  await node.emit('many', ...countUp(500))
  const retained = await retainedBy(async () => {
    await join(t, node, '/rooms/many?last=500')
    await turns()
  })
  t.equal(node.app.websock.stats().kept.messages, 500)
  t.ok(retained < 4 * MIB, describe(retained))
})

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
