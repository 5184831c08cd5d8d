// A server announces a large message with pings, and the client waits for it.
import t from 'tap'
import { connect as connectRaw } from '../../helpers/client.ts'
import { simulate, type Simulation } from '../../helpers/client/simulation.ts'
import { startRoute } from '../../helpers/server.ts'

const PING = '\x80'
/** With `ping: true`, a silent connection is replaced after this long. */
const DETECTION_MS = 29_200

/** Sends the pings with which a server announces 1 MB. */
function announceMegabyte ({ socket }: Simulation): void {
  for (let count = 0; count < 22; count++) socket.pong()
}

void t.test('a server announces large messages, only to a client that has pinged', async (t) => {
  const { app, url } = await startRoute(t, {
    init (_args, ws) { ws.subscribe('news') },
    handleIn ({ data }, _state, ws) {
      const [way, bytes] = String(data).split(' ')
      const text = 'é'.repeat(Number(bytes) / 2)
      if (way === 'result') return ws.push(text)
      if (way === 'send') ws.send(text)
      else app.websock.broadcast('news', text)
    }
  })
  const client = await connectRaw(t, url('/'))
  async function countPingsBefore (command: string): Promise<number> {
    client.send(command)
    let pings = 0
    while (await client.next() === PING) pings++
    return pings
  }

  t.equal(await countPingsBefore('result 1000000'), 0)
  client.send(PING)
  t.equal(await client.next(), PING)
  for (const way of ['result', 'send', 'broadcast']) {
    t.equal(await countPingsBefore(`${way} 49000`), 0, way)
    t.equal(await countPingsBefore(`${way} 60000`), 4, way)
    t.equal(await countPingsBefore(`${way} 990000`), 22, way)
  }
  t.equal(app.websock.stats().routes['/']?.messagesSent, 10, 'pings do not count as messages')
})

void t.test('without receipts, pings once on each connection to get announcements', async (t) => {
  const sim = await simulate(t, { ping: true, handover: false })
  await sim.reconnect()
  await sim.clock.advance(9000)
  t.strictSame(sim.sockets.map(({ pings }) => pings), [1, 1])
})

const WITHOUT_FIRST_PING = {
  'it asks for receipts': { ping: true },
  'pings are not set': { handover: false },
  'pings are messages': { handover: false, ping: { message: () => ({ event: 'ping' }) } }
} as const

for (const [condition, options] of Object.entries(WITHOUT_FIRST_PING)) {
  void t.test(`does not ping on a new connection when ${condition}`, async (t) => {
    const sim = await simulate(t, options)
    sim.client.send({ text: 'a' })
    t.strictSame([sim.socket.pings, sim.socket.sent], [0, [{ text: 'a' }]])
  })
}

void t.test('waits for an announced message as long as 160 kbit/s need', async (t) => {
  const sim = await simulate(t, { ping: true })
  announceMegabyte(sim)
  await sim.clock.advance(50_000 + 19_000)
  t.strictSame([sim.status, sim.sockets.length], ['open', 1])
  await sim.clock.advance(150)
  t.match(sim.client.getSnapshot(), { status: 'waiting', reason: 'no answer' })
})

void t.test('extends the timeout of a ping that is already in flight', async (t) => {
  const sim = await simulate(t, { ping: true })
  await sim.clock.advance(28_000)
  announceMegabyte(sim)
  await sim.clock.advance(45_000)
  t.strictSame([sim.status, sim.sockets.length], ['open', 1])
})

const NOTHING_IN_FLIGHT: Record<string, (sim: Simulation) => Promise<void>> = {
  async 'the announced message has arrived' (sim) {
    announceMegabyte(sim)
    sim.socket.push({})
  },
  async 'the announcement was on an earlier connection' (sim) {
    announceMegabyte(sim)
    await sim.reconnect()
  },
  async 'a paused server has sent many pings' (sim) {
    for (let count = 0; count < 300; count++) {
      await sim.clock.advance(100)
      sim.socket.pong()
    }
  }
}

for (const [condition, prepare] of Object.entries(NOTHING_IN_FLIGHT)) {
  void t.test(`detects a dead connection in the usual time when ${condition}`, async (t) => {
    const sim = await simulate(t, { ping: true })
    await prepare(sim)
    const { socket } = sim
    await sim.clock.advance(DETECTION_MS)
    t.equal(socket.readyState, 3)
  })
}
