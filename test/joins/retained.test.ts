import t from 'tap'
import { retainedBy } from '../helpers/memory.ts'
import { connectPeer, type Peer } from '../requests/helpers.ts'
import { startRooms } from './helpers.ts'

const JOINS_PER_PEER = 500

async function joinRooms (peer: Peer): Promise<void> {
  for (let ref = 0; ref < JOINS_PER_PEER; ref++) peer.send({ event: 'watch', id: `r${ref}`, ref })
  await peer.take(JOINS_PER_PEER)
  // The test's own client must not count.
  peer.client.received.fill('')
}

void t.test('a plain join needs no collection of its own', async (t) => {
  const { server } = await startRooms(t)
  const peers = await Promise.all(Array.from({ length: 20 }, () => connectPeer(t, server)))
  for (const peer of peers.slice(0, 10)) await joinRooms(peer)
  const retained = await retainedBy(async () => {
    for (const peer of peers.slice(10)) await joinRooms(peer)
  })
  const bytes = Math.round(retained / (10 * JOINS_PER_PEER))
  // A map or a set takes about 200 bytes, even for one element.
  t.ok(bytes < 480, `${bytes} bytes per join`)
})
