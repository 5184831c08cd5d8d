import t from 'tap'
import { MemoryNetwork } from '../../src/engines/memory-engine.ts'
import type { Engine } from '../../src/index.ts'
import { exhaustBufferPool, MIB, retainedBy } from '../helpers/memory.ts'
import { addressOf, ready, startNode } from '../helpers/pubsub/cluster.ts'
import { startServer, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

/** The documented 16 MiB, plus the promises of the publications that are in flight. */
const MAX_RETAINED = 24 * MIB

/** Starts two nodes. After `stall()`, the broker takes nothing from the sender until `resume()`. */
async function startWithSlowBroker (t: Teardown) {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  let stalled: ReturnType<typeof gate> | undefined
  const slowEngine: Engine = {
    ...engine,
    async publish (topic, payload) {
      await stalled?.opened
      await engine.publish(topic, payload)
    }
  }
  const { app: { websock } } = await startServer(t, () => {}, { websock: { engine: slowEngine } })
  const receiver = await startNode(t, network.createEngine())
  const infos: unknown[] = []
  receiver.app.websock.subscribe('infos', { handleInfo: (info) => { infos.push(info) } })
  await Promise.all([ready(receiver), websock.engineReady()])
  const stall = (): void => { stalled = gate() }
  const resume = (): void => stalled?.open()
  t.teardown(resume)
  return { websock, receiver, infos, network, engine, stall, resume }
}

void t.test('the caller may reuse a buffer after publish', async (t) => {
  const { websock, infos, stall, resume } = await startWithSlowBroker(t)
  const shapes = (buffer: Buffer): unknown[] => [
    buffer,
    new Uint8Array(buffer.buffer),
    { opcode: 'binary', data: buffer },
    { nested: [buffer, new Uint16Array(buffer.buffer)] }
  ]
  const buffer = Buffer.alloc(8, 1)
  stall()
  for (const info of shapes(buffer)) websock.publish('infos', info)
  buffer.fill(2)
  resume()
  await until(() => infos.length === 4)
  t.strictSame(infos, shapes(Buffer.alloc(8, 1)))
})

void t.test('the caller may reuse a buffer after broadcast and ref.post', async (t) => {
  const { websock, receiver, stall, resume } = await startWithSlowBroker(t)
  const client = await receiver.join('room')
  await ready(receiver)
  const buffer = Buffer.alloc(64 * 1024)
  stall()
  websock.broadcast('room', buffer.fill(1))
  websock.ref(addressOf(client)).post(buffer.fill(2))
  buffer.fill(3)
  resume()
  t.ok(Buffer.alloc(buffer.length, 1).equals(await client.next() as Buffer), 'broadcast')
  t.ok(Buffer.alloc(buffer.length, 2).equals(await client.next() as Buffer), 'ref.post')
})

for (const length of [40, 2_000, 100_000]) {
  void t.test(`pending publications of ${length} bytes stay within the limit`, async (t) => {
    const { websock, stall, network } = await startWithSlowBroker(t)
    const info = 'x'.repeat(length)
    stall()
    const retained = await retainedBy(() => {
      for (let n = 0; websock.lostPublications === 0; n++) {
        websock.publish('unheard', info)
        if (n < 5_000) exhaustBufferPool()
      }
    })
    t.ok(retained > 12 * MIB && retained < MAX_RETAINED, `${(retained / MIB).toFixed(1)} MiB`)
    // Spares the test the delivery of everything that is pending.
    network.goDown()
  })
}

void t.test('a burst of small publications arrives complete and in order', async (t) => {
  const { websock, infos, stall, resume } = await startWithSlowBroker(t)
  const sent = Array.from({ length: 30_000 }, (_, n) => n % 1_000 === 0 ? 'é'.repeat(n) : n)
  stall()
  for (const info of sent) websock.publish('infos', info)
  resume()
  await until(() => infos.length === sent.length)
  t.equal(infos.findIndex((info, n) => info !== sent[n]), -1)
  t.equal(websock.lostPublications, 0)
})

void t.test('an outage counts every pending publication as lost, and none arrives', async (t) => {
  const { websock, infos, network, engine, stall, resume } = await startWithSlowBroker(t)
  stall()
  for (let n = 0; n < 5_000; n++) websock.publish('infos', n)
  network.goDown(engine)
  resume()
  await turns()
  t.equal(websock.lostPublications, 5_000)
  network.goUp(engine)
  await websock.engineReady()
  websock.publish('infos', 'after')
  await until(() => infos.length > 0)
  t.strictSame(infos, ['after'])
})
