import t from 'tap'
import type { EngineLog } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { MIB, retainedBy } from '../../helpers/memory.ts'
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
