// A large message travels to the server and back, over a slow link on a simulated clock.
import t from 'tap'
import { buildAnnouncement } from '../../src/server/transport/announcement.ts'
import { simulate, track, type FakeSocket } from './simulation.ts'

const PING = '\x80'
const BYTES_PER_MS = 100
const TEXT = 'x'.repeat(900_000)
/** A frame header of two bytes, and the two bytes of the ping. */
const PING_FRAME_BYTES = 4

/** One direction of a link. It delivers each frame in order, once all its bytes have passed. */
function createLink (deliver: (data: string) => void): (data: string) => void {
  let freeAt = 0
  return (data) => {
    freeAt = Math.max(freeAt, performance.now()) + data.length / BYTES_PER_MS
    setTimeout(() => deliver(data), freeAt - performance.now())
  }
}

/** Plays a server that echoes every frame, and announces large ones once it has got a ping. */
function echoSlowly (socket: FakeSocket): { echoes: number } {
  const seen = { echoes: 0 }
  let hasGotPing = false
  const download = createLink((data) => {
    if (socket.readyState !== 1) return
    if (data !== PING) seen.echoes++
    socket.onmessage?.({ data })
  })
  socket.send = createLink((data) => {
    hasGotPing ||= data === PING
    const announcement = hasGotPing ? buildAnnouncement(data.length) : undefined
    const pings = (announcement?.length ?? 0) / PING_FRAME_BYTES
    for (let count = 0; count < pings; count++) download(PING)
    download(data)
  })
  return seen
}

for (const method of ['send', 'request'] as const) {
  for (const idleMs of [0, 5000, 9900, 10_000, 12_000]) {
    void t.test(`the echo of a large ${method} arrives, after ${idleMs} ms idle`, async (t) => {
      const sim = await simulate(t, { ping: true })
      const seen = echoSlowly(sim.socket)
      await sim.clock.advance(idleMs)
      track(Promise.resolve(sim.client[method]({ text: TEXT })))
      await sim.clock.advance(40_000)
      t.strictSame([seen.echoes, sim.sockets.length], [1, 1])
    })
  }
}

void t.test('pings once before large messages, and not before small ones', async (t) => {
  const sim = await simulate(t, { ping: true })
  sim.client.send({ text: 'x'.repeat(49_000) })
  t.equal(sim.socket.pings, 0)
  sim.client.send({ text: TEXT })
  sim.client.send({ text: TEXT })
  t.equal(sim.socket.pings, 1)
})

void t.test('does not ping before a large message when pings are off', async (t) => {
  const sim = await simulate(t)
  sim.client.send({ text: TEXT })
  t.strictSame([sim.socket.pings, sim.socket.sent.length], [0, 1])
})
