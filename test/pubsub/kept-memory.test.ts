import t from 'tap'
import { topic, type EngineLog } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { join, room, startRooms } from '../helpers/kept-rooms.ts'
import { exhaustBufferPool, MIB, retainedBy } from '../helpers/memory.ts'
import type { App } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'
import { startMemoryNode, startNode } from './kept-helpers.ts'

/** The per-message overhead is an estimate, and the measurement includes compiled code. */
const TOLERANCE = 1.5
const KEEP = { messages: 65_536, ms: 3_600_000 }

/** Broadcasts small messages between other allocations, until `isDone` returns true. */
async function broadcastUntil (app: App, topicCount: number, isDone: (n: number) => boolean) {
  const results: Array<Promise<unknown>> = []
  for (let n = 0; !isDone(n); n++) {
    const name = `room ${n % topicCount}`
    results.push(app.websock.broadcast(topic(name, { keep: KEEP }), { text: `hello ${n}` }))
    exhaustBufferPool()
  }
  await Promise.all(results)
}

function describe (bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB are retained`
}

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
  for (let n = 1; n <= 500; n++) await node.app.websock.broadcast(room('many'), { event: 'said', n })
  const retained = await retainedBy(async () => {
    await join(t, node, '/rooms/many?last=500')
    await turns()
  })
  t.equal(node.app.websock.stats().kept.messages, 500)
  t.ok(retained < 4 * MIB, describe(retained))
})

for (const [name, topicCount] of [['one topic', 1], ['a topic each', Infinity]] as const) {
  void t.test(`an outage retains 16 MiB for small messages in ${name}`, async (t) => {
    const { app, network, stats } = await startMemoryNode(t)
    network.goDown()
    const retained = await retainedBy(() => broadcastUntil(app, topicCount, () => stats().lost > 0))
    t.ok(retained < TOLERANCE * 16 * MIB, describe(retained))
  })
}
