import type { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../../helpers/client.ts'
import {
  keep, room, startRooms, type RoomMessage, type Joined
} from '../../helpers/pubsub/kept-rooms.ts'
import { FUZZ_SEED, pick, randomFrom, type Random } from '../../helpers/random.ts'
import type { Teardown, TestServer } from '../../helpers/server.ts'

const CLIENTS = 200
/** Every 40th client follows the room with large messages, where a pause causes a gap. */
const LARGE_EVERY = 40
const LARGE = 'x'.repeat(300_000)
const MESSAGES = 2_000
/** The number of connections that are opened per broadcast. */
const VISITS = 12

/** The ways in which a client abandons its connection. */
const DISCONNECTS: ReadonlyArray<(socket: Socket) => void> = [
  (socket) => socket.end(),
  // Node never closes a socket that is reset while its FIN is pending.
  (socket) => socket.writableEnded ? socket.destroy() : socket.resetAndDestroy(),
  // A dead peer: the server keeps sending until its heartbeat times out.
  (socket) => socket.pause()
]

void t.test('despite disconnects, clients receive every message or are notified', async (t) => {
  const server = await startRooms(t, {
    maxBufferedBytes: 65_536,
    heartbeatIntervalMs: 1_000,
    heartbeatTimeoutMs: 1_000,
    drain: { batchIntervalMs: 10 }
  })
  const publisher = new Publisher(server)
  const random = randomFrom(FUZZ_SEED)
  const clients = Array.from({ length: CLIENTS }, (_, n) =>
    readToEnd(t, publisher, n % LARGE_EVERY === 0 ? 'large' : 'small', randomFrom(random(2 ** 31))))
  const [counts] = await Promise.all([Promise.all(clients), publisher.broadcastAll()])
  const sum = (name: 'recovered' | 'missed' | 'tooSlow'): number =>
    counts.reduce((total, each) => total + each[name], 0)
  t.comment(`${publisher.visits} visits: ${sum('recovered')} recovered, ${sum('missed')} missed ` +
    `something, ${sum('tooSlow')} were too slow`)
  t.ok(sum('recovered') > 0 && sum('missed') > 0 && sum('tooSlow') > 0)
  const { recovered, missed } = server.app.websock.stats().kept
  // The server also counts clients that disconnected before they received the result.
  t.ok(recovered >= sum('recovered') && missed >= sum('missed'))
})

/** Numbered messages in two rooms. */
class Publisher {
  readonly server: TestServer
  sent = 0
  visits = 0
  readonly #numbers = new Map<string | undefined, number>()

  constructor (server: TestServer) {
    this.server = server
  }

  /** 0 for the position before the first message. */
  numberAt (position: string): number { return this.#numbers.get(position) ?? 0 }

  async broadcastAll (): Promise<void> {
    const { websock } = this.server.app
    while (this.sent < MESSAGES) {
      const n = ++this.sent
      for (const [id, text] of [['small', ''], ['large', LARGE]] as const) {
        this.#numbers.set(await websock.broadcast(room(id), { event: 'said', n, text }), n)
      }
      // Waits for enough visits, unless all clients are waiting for the next message.
      for (let before = -1; this.visits < n * VISITS && this.visits !== before;) {
        before = this.visits
        await delay(5)
      }
    }
  }

  async untilSent (number: number): Promise<void> {
    while (this.sent < Math.min(number, MESSAGES)) await delay(5)
  }
}

/** Reads a room over many connections. Rejects on a skip, a duplicate or a false gap. */
async function readToEnd (
  t: Teardown, publisher: Publisher, id: 'small' | 'large', random: Random
) {
  const counts = { recovered: 0, missed: 0, tooSlow: 0 }
  let position = ''
  let number = 0
  while (number < MESSAGES) {
    const url = publisher.server.url(`/rooms/${id}?since=${position}&last=${random(5)}`)
    const client = await connect(t, url)
    const { socket } = client.response
    publisher.visits++
    try {
      // With 0, the client disconnects before it has received its position.
      let left = random(id === 'large' ? 20 : 4) * random(10)
      for (; left > 0 && number < MESSAGES; left--) {
        const message = await client.nextJson<Joined | RoomMessage>()
        if ('recovered' in message) {
          const isFirst = position === ''
          const isKept = publisher.sent - number <= keep.messages
          if (message.recovered ? message.position !== position : isKept && !isFirst) {
            throw new Error(`${number} of ${publisher.sent}: ${JSON.stringify(message)}`)
          }
          if (message.recovered) counts.recovered++
          else if (!isFirst) counts.missed++
          number = publisher.numberAt(message.position)
        } else if (message.n === number + 1) number++
        else throw new Error(`${message.n} after ${number}`)
        position = message.position
        if (random(id === 'large' ? 5 : 50) > 0) continue
        socket.pause()
        await publisher.untilSent(publisher.sent + random(id === 'large' ? 80 : 10))
        socket.resume()
      }
    } catch (error) {
      if (!/^closed (1012 messages missed|1006 ) /.test((error as Error).message)) throw error
      counts.tooSlow++
    }
    pick(random, DISCONNECTS)(socket)
    if (random(8) === 0) await publisher.untilSent(publisher.sent + random(3 * keep.messages))
  }
  return counts
}
