import { createClient } from 'redis'
import t from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import type { EngineLog } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { startRedis } from '../helpers/brokers.ts'
import { startEngine } from '../helpers/brokers/engines.ts'
import { KEEP } from '../helpers/brokers/logs.ts'
import { skipWithout } from '../helpers/browser.ts'
import { exhaustBufferPool, KIB, MIB, retainedBy } from '../helpers/memory.ts'
import { turns } from '../helpers/until.ts'
import { ENGINE_KINDS } from './kinds.ts'

const FILLS = [1, 2, 3, 4, 5, 6]
const EXPECTED = FILLS.map((fill) => [fill])

/** Returns the distinct byte values of a payload. */
const valuesOf = ({ payload }: { payload: Uint8Array }): number[] => [...new Set(payload)]

for (const { name, skip, hasLog, start } of ENGINE_KINDS) {
  void t.test(name, { skip }, async (t) => {
    const createEngine = await start(t)
    const subscriber = await startEngine(t, await createEngine())
    const { engine } = await startEngine(t, await createEngine())
    const buffer = Buffer.alloc(64 * KIB)

    await t.test('the caller may reuse its buffer when publish() returns', async (t) => {
      await subscriber.subscribe('topic')
      await Promise.all(FILLS.map((fill) => engine.publish('topic', buffer.fill(fill))))
      await subscriber.receives(FILLS.length)
      t.strictSame(subscriber.received.map(valuesOf), EXPECTED)
    })

    if (!hasLog) return
    await t.test('the caller may reuse its buffer when an append returns', async (t) => {
      const log = engine.log as Required<EngineLog>
      await Promise.all(FILLS.map((fill) => fill % 2 === 0
        ? log.append('k:a', buffer.fill(fill), KEEP)
        : log.appendOnce('k:a', 'me', [{ number: fill, payload: buffer.fill(fill) }], KEEP)))
      t.strictSame((await log.read('k:a', undefined, 10)).entries.map(valuesOf), EXPECTED)
    })
  })
}

/** A small payload that is the only live view of its buffer pool. */
function pooledPayload (): Buffer {
  exhaustBufferPool()
  return Buffer.from('x'.repeat(100))
}

void t.test('publications to a frozen Redis do not pin buffer pools', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const broker = await startRedis(t)
  const client = createClient({ url: `redis://127.0.0.1:${broker.port}` })
  const { engine } = await startEngine(t, redisEngine(client))
  await broker.freeze()
  // Fills the socket, so that the client has to queue what follows.
  const published = [engine.publish('topic', Buffer.alloc(8 * MIB))]
  await turns()
  const count = 2_000
  const retained = await retainedBy(() => {
    for (let i = 0; i < count; i++) published.push(engine.publish('topic', pooledPayload()))
  })
  // A pinned pool has at least 8 KiB, on top of the promises of each publication.
  t.ok(retained < count * 8 * KIB, `${Math.round(retained / count)} bytes for each publication`)
  broker.thaw()
  await Promise.allSettled(published)
})

void t.test('the history of a MemoryNetwork does not pin buffer pools', async (t) => {
  const { log } = await startEngine(t, new MemoryNetwork({ log: true }).createEngine())
  const keep = { ...KEEP, messages: 2_000 }
  const retained = await retainedBy(async () => {
    for (let i = 0; i < keep.messages; i++) await log.append('k:a', pooledPayload(), keep)
  })
  t.ok(retained < keep.messages * 2 * KIB, `${retained} bytes are retained`)
})
