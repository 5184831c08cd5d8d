import { exactTest as test } from '../../helpers/frozen-clock.ts'
import { connectManually, startManual, type ManualClient } from '../../helpers/manual-link.ts'
import { frame, text, wire } from '../../helpers/raw.ts'
import { startRoute } from '../../helpers/server.ts'

const isPinged = (client: ManualClient): boolean => wire(client).includes('ping')

for (const method of ['close', 'drain']) {
  test(`${method}() uses the drain and shutdownCode options of the plugin`, async (t, clock) => {
    const drain = { batchSize: 2, timeoutMs: 3_000 }
    const { app, client } = await startManual(t, { drain, shutdownCode: 4000 })
    const clients = [client]
    while (clients.length < 5) clients.push(await connectManually(t, app))
    const countClosed = (): number => clients.filter(({ closeCode }) => closeCode === 4000).length
    void (method === 'close' ? app.close() : app.websock.drain())
    t.equal(await clock.runUntil(() => countClosed() === 2), 0)
    t.equal(await clock.runUntil(() => countClosed() === 4), 2_000)
    t.equal(await clock.runUntil(() => countClosed() === 5), 1_000)
    t.ok(clients.every(({ isDestroyed }) => isDestroyed))
  })
}

test("with 'finish', the close frame follows half of a short drain", async (t, clock) => {
  const { app, client } = await startManual(t, {}, {
    handleIn: () => new Promise<void>((resolve) => { setTimeout(resolve, 100) })
  })
  await client.send(...Array(30).fill(text('work')))
  void app.websock.drain({ timeoutMs: 2_000 })
  // It also waits for the callback that is running then.
  t.equal(await clock.runUntil(() => client.closeCode === 1012), 1_000 + 100)
})

test('a closing socket is not listed, but counts towards maxConnections', async (t, clock) => {
  const { app, ws } = await startManual(t, { maxConnections: 1 })
  ws.close()
  await clock.advance(4_999)
  t.strictSame([...app.websock.connections], [])
  t.equal((await connectManually(t, app)).status, 503)
  await clock.advance(1)
  t.equal((await connectManually(t, app)).status, 101)
})

for (const [heartbeatTimeoutMs, probeMs] of [[20_000, 5_000], [2_000, 2_000]] as const) {
  test(`maxConnections frees the slot of a dead client after ${probeMs} ms`, async (t, clock) => {
    const { app, client } = await startManual(t, { maxConnections: 1, heartbeatTimeoutMs })
    t.equal((await connectManually(t, app)).status, 503)
    t.equal(await clock.runUntil(() => client.isDestroyed), probeMs)
    t.equal((await connectManually(t, app)).status, 101)
  })
}

test('maxConnectionsPerKey pings only the connections of that key', async (t, clock) => {
  const { app } = await startRoute(t, {}, {}, {
    websock: { maxConnectionsPerKey: { max: 2, key: ({ headers }) => String(headers['user']) } }
  })
  const connectAs = (user: string): Promise<ManualClient> => connectManually(t, app, { user })
  const clients = [await connectAs('ada'), await connectAs('ada'), await connectAs('bob')] as const
  t.equal((await connectAs('ada')).status, 429)
  t.strictSame(clients.map(isPinged), [true, true, false])
  await clients[0].send(frame(10))
  await clock.advance(5_000)
  t.strictSame(clients.map(({ isDestroyed }) => isDestroyed), [false, true, false])
})

test('rejected upgrades ping at most 100 connections per second', async (t, clock) => {
  const { app, client } = await startManual(t, { maxConnections: 101 })
  const clients = [client]
  while (clients.length < 101) clients.push(await connectManually(t, app))
  await connectManually(t, app)
  await connectManually(t, app)
  t.equal(clients.filter(isPinged).length, 100)
  t.equal(await clock.runUntil(() => clients.every(isPinged)), 1_000)
})
