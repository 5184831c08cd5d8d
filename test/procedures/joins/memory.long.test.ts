import { once } from 'node:events'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { typed } from '../../../src/index.ts'
import { disableJit, retainedBy } from '../../helpers/memory.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'

const WARM_UP_ROUNDS = 2
const MEASURED_ROUNDS = 3
const ROUNDS = WARM_UP_ROUNDS + MEASURED_ROUNDS
const CLIENTS = 300
const JOINS_PER_CLIENT = 5
const CLIENTS_PER_ROOM = 10

disableJit()

/** Returns the heap per join of a plain topic, with what its connection and its room need. */
async function measureJoins (t: Test): Promise<number> {
  const watch = procedure.join({
    input: typed(), message: typed(), handler: (room, call) => call.subscribe(room)
  })
  const { server, websock } = await start(t, { watch })
  const opened: WebSocket[] = []
  t.teardown(() => { for (const socket of opened) socket.terminate() })
  // Unlike the usual test client, a bare socket retains nothing of what it receives.
  const connectAll = () => Promise.all(Array.from({ length: CLIENTS }, async () => {
    const socket = new WebSocket(server.url('/'))
    await once(socket, 'open')
    opened.push(socket)
    return socket
  }))

  // The first rounds load code, and free the previous test's garbage. A hash table that doubles
  // adds to some of the others, whereas the cost of a join is in all of them.
  let bytes = Infinity
  for (let round = 0; round < ROUNDS; round++) {
    const sockets = await connectAll()
    const retained = await retainedBy(() => joinRooms(sockets, round))
    if (round >= WARM_UP_ROUNDS) bytes = Math.min(bytes, retained)
  }
  t.equal(websock.stats().subscriptions, ROUNDS * CLIENTS * JOINS_PER_CLIENT)
  return Math.round(bytes / CLIENTS / JOINS_PER_CLIENT)
}

async function joinRooms (sockets: WebSocket[], round: number) {
  await Promise.all(sockets.map(async (socket, number) => {
    const group = Math.floor(number / CLIENTS_PER_ROOM)
    for (let ref = 0; ref < JOINS_PER_CLIENT; ref++) {
      const input = `${round} ${group} ${ref}`
      socket.send(JSON.stringify({ $call: 'watch', kind: 'join', input, ref: String(ref) }))
      await once(socket, 'message')
    }
  }))
}

void t.test('a join needs at most 1,200 bytes', async (t) => {
  const bytes = await measureJoins(t)
  t.ok(bytes > 0 && bytes <= 1_200, `${bytes} bytes`)
})
