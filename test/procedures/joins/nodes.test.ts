import t from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { codedError, errorReply } from '../../helpers/procedures/failures.ts'
import {
  lines, open, REVOKED, startRooms, textsFor, type RoomsSpec
} from '../../helpers/procedures/rooms.ts'
import { connectPeer } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

async function startTwoNodes (t: Teardown, first: RoomsSpec = {}, second: RoomsSpec = {}) {
  const network = new MemoryNetwork({ log: true })
  const here = await startRooms(t, { ...first, websock: { engine: network.createEngine() } })
  const there = await startRooms(t, { ...second, websock: { engine: network.createEngine() } })
  await Promise.all([here.websock.engineReady(), there.websock.engineReady()])
  return { here, there }
}

void t.test("another node's plain and kept broadcasts reach the join", async (t) => {
  const { here, there } = await startTwoNodes(t)
  const reply = await open(here.peer, 'a')
  await here.websock.subscriptionReady('a')
  there.websock.broadcast('a', { text: 'plain' })
  await there.websock.broadcast(lines('a'), { text: 'kept' })
  t.strictSame(textsFor(reply, await here.peer.take(2)), ['plain', 'kept'])
})

void t.test('another node can revoke a join', async (t) => {
  const { here, there } = await startTwoNodes(t)
  await open(here.peer, 'a')
  await here.websock.subscriptionReady('a')
  there.websock.publish('a', { revoke: 'a' })
  t.strictSame(await here.peer.next(), { $ended: 'a', error: REVOKED })
})

void t.test("a failed join discards another node's publication", async (t) => {
  const { opened, open: hasArrived } = gate()
  const { here, there } = await startTwoNodes(t, {
    async check () {
      await opened
      await turns()
      throw codedError(403)
    }
  })
  here.peer.join('open', 1, 'a')
  await until(() => here.websock.stats().kept.followers === 1)
  here.websock.subscribe('a', { handleInfo: () => hasArrived() })
  await here.websock.subscriptionReady('a')
  there.websock.publish('a', { text: 'secret' })
  t.strictSame(await here.peer.next(), errorReply(1, 403))
  t.strictSame(await here.peer.rest(), [])
})

void t.test('a rejoin resets if an older message schema had to skip a message', async (t) => {
  const kind = (event: string): object => ({
    type: 'object',
    properties: { event: { const: event }, text: { type: 'string' } },
    required: ['event']
  })
  const older = { anyOf: [kind('line'), kind('typing')] }
  const newer = { anyOf: [...older.anyOf, kind('poll')] }
  const { here, there } = await startTwoNodes(t, { message: older }, { message: newer })
  await open(here.peer, 'a')
  await there.websock.broadcast(lines('a'), { event: 'poll', text: 'new kind' })
  await there.websock.broadcast(lines('a'), { event: 'line', text: 'old kind' })
  const { position } = await here.peer.next()
  const onOlder = await open(await connectPeer(t, here.server), 'a', 1, position)
  const onNewer = await open(there.peer, 'a', 1, position)
  t.strictSame([onOlder.recovered, onNewer.recovered], [false, false])
  t.strictSame(textsFor(onNewer, await there.peer.take(2)), ['new kind', 'old kind'])
})
