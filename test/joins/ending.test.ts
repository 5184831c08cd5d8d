import t from 'tap'
import type { Websock } from '../../src/index.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { errorReply, start, statusError, type Callback } from '../requests/helpers.ts'
import { countHeld, lines, open, REVOKED, startRooms, textsFor } from './helpers.ts'

const handlePresence: Callback = (_diff, _state, ws) => ws.push({ text: 'presence' })

/** Causes an info and a presence diff in a room, and waits until they are in the mailbox. */
async function queueEvents (websock: Websock, id: string): Promise<void> {
  websock.publish(id, { text: 'info' })
  websock.track(id, 'bob')
  await turns()
}

void t.test('a leave ends the subscription, the cursor and the presence entry', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', 7)
  t.strictSame(countHeld(websock), [1, 1, 1])
  peer.send({ $leave: 7 })
  t.strictSame([await peer.rest(), countHeld(websock)], [[], [0, 0, 0]])
})

void t.test('a leave reaches neither the guard nor a callback', async (t) => {
  const seen: unknown[] = []
  const record: Callback = (message) => { seen.push(message.event) }
  const { peer } = await startRooms(t, {
    handler: { guard: record, handleIn: record, handleInvalid: record }
  })
  await open(peer, 'a')
  peer.send({ $leave: 'a' })
  await peer.rest()
  t.strictSame(seen, ['open', 'state'])
})

void t.test('malformed and unknown leaves are ignored', async (t) => {
  const { peer, websock, logs } = await startRooms(t)
  await open(peer, 'a')
  for (const $leave of ['b', '', null, 1.5, true, {}, ['a'], 'x'.repeat(65), '__proto__']) {
    peer.send({ $leave })
  }
  t.strictSame([await peer.rest(), countHeld(websock), logs], [[], [1, 1, 1], []])
})

void t.test('a route that has replies but no joins yet ignores a leave', async (t) => {
  const { peer } = await start(t, { receive: { type: 'object', required: ['event'] } })
  peer.send({ $leave: 1 })
  t.strictSame(await peer.rest(), [])
})

void t.test('a leave keeps what init and other joins hold', async (t) => {
  const init = (_args: unknown, ws: any): void => { ws.subscribe('b') }
  const { peer, websock } = await startRooms(t, { handler: { init } })
  await open(peer, 'a', 1)
  const staying = await open(peer, 'a', 2)
  await open(peer, 'b', 3)
  peer.send({ $leave: 1 })
  peer.send({ $leave: 3 })
  await peer.rest()
  t.strictSame(countHeld(websock), [2, 1, 1])
  await websock.broadcast(lines('a'), { text: 'kept' })
  websock.broadcast('a', { text: 'plain' })
  t.strictSame(textsFor(staying, await peer.rest()), ['kept', 'plain'])
})

void t.test('a leave restores the presence meta of the join that stays', async (t) => {
  const appear: Callback = ({ meta }, _state, ws) => {
    ws.track('a', 'ann', meta)
    return ws.reply()
  }
  const { peer, websock } = await startRooms(t, { joins: { appear } })
  for (const meta of ['reading', 'editing']) await peer.ask({ event: 'appear', meta, ref: meta })
  peer.send({ $leave: 'editing' })
  await peer.rest()
  t.strictSame(websock.presence('a').map(({ meta }) => meta), ['reading'])
})

void t.test('a leave discards the infos and presence diffs queued behind it', async (t) => {
  const { opened, open: release } = gate()
  const { peer, websock } = await startRooms(t, {
    others: { block: () => opened }, handler: { handlePresence }
  })
  await open(peer, 'a')
  await peer.rest()
  peer.send({ event: 'block' })
  peer.send({ $leave: 'a' })
  await until(() => websock.stats().routes['/']?.messagesReceived === 4)
  await queueEvents(websock, 'a')
  release()
  t.strictSame(await peer.rest(), [])
})

void t.test('a failed join delivers nothing of its room', async (t) => {
  const { peer, websock } = await startRooms(t, {
    async check (id, ws) {
      ws.server.websock.broadcast(id, { text: 'plain' })
      await ws.server.websock.broadcast(lines(id), { text: 'kept' })
      await queueEvents(ws.server.websock, id)
      throw statusError(403)
    },
    handler: { handlePresence }
  })
  t.strictSame(await open(peer, 'a'), errorReply('a', 403))
  t.strictSame(await peer.rest(), [])
  t.strictSame(countHeld(websock), [0, 0, 1], 'only Bob is present')
})

void t.test('a join with the ref of an earlier one replaces it', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', 1)
  await open(peer, 'b', '1')
  t.strictSame([countHeld(websock), websock.presence('a')], [[1, 1, 1], []])
})

void t.test('joins without a ref do not replace each other', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', null)
  await open(peer, 'b', null)
  t.strictSame(countHeld(websock), [2, 2, 2])
})

void t.test('a disconnect ends every join', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a')
  await open(peer, 'b')
  peer.client.socket.terminate()
  await until(() => websock.connections.size === 0)
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test('a join owns what a task subscribes to while its callback runs', async (t) => {
  const { opened, open: release } = gate()
  const { peer, websock } = await startRooms(t, {
    handler: { init (_args, ws) { ws.run(() => opened.then(() => ws.subscribe('other'))) } },
    check () {
      release()
      return turns()
    }
  })
  t.equal((await open(peer, 'a')).topics.length, 3)
  peer.send({ $leave: 'a' })
  await peer.rest()
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test("a leave does not stop the join's tasks or reset its state", async (t) => {
  const { opened, open: release } = gate()
  const work: Callback = (_message, _state, ws) => {
    ws.run(() => opened.then(() => ws.send({ text: 'from the task' })))
    return ws.reply(null, 'joined')
  }
  const { peer } = await startRooms(t, { joins: { work } })
  await peer.ask({ event: 'work', ref: 1 })
  peer.send({ $leave: 1 })
  t.equal(await peer.state(), 'joined')
  release()
  t.strictSame(await peer.next(), { text: 'from the task' })
})

// ── revocation

for (const [name, revoke] of [['plain', 'a'], ['kept', lines('a')]] as const) {
  void t.test(`ws.unsubscribe from a ${name} topic revokes each join that holds it`, async (t) => {
    const { peer, websock } = await startRooms(t)
    for (const ref of [1, 2]) await open(peer, 'a', ref)
    await open(peer, 'b')
    websock.publish('b', { revoke })
    t.strictSame(await peer.rest(), [{ $ended: 1, error: REVOKED }, { $ended: 2, error: REVOKED }])
    t.strictSame(countHeld(websock), [1, 1, 1])
  })
}

void t.test('a revocation discards the infos and presence diffs queued behind it', async (t) => {
  const { peer, websock } = await startRooms(t, { handler: { handlePresence } })
  await open(peer, 'a')
  await peer.rest()
  websock.publish('a', { revoke: 'a' })
  await queueEvents(websock, 'a')
  t.strictSame(await peer.rest(), [{ $ended: 'a', error: REVOKED }])
})

void t.test('a revocation published during the permission check ends the join', async (t) => {
  const { peer, websock } = await startRooms(t, {
    check: (id, ws) => ws.server.websock.publish(id, { revoke: id })
  })
  await open(peer, 'a')
  t.strictSame(await peer.rest(), [{ $ended: 'a', error: REVOKED }])
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test('a join revoked while its callback runs gets a 403, not its result', async (t) => {
  const { peer, websock, logs } = await startRooms(t, {
    check (id, ws) {
      ws.unsubscribe(id)
      ws.subscribe('afterwards')
    }
  })
  t.strictSame(await open(peer, 'a'), { $reply: 'a', error: REVOKED })
  t.strictSame([await peer.rest(), countHeld(websock), logs], [[], [0, 0, 0], []])
})

// ── limits

const TOO_MANY = { statusCode: 409, code: 'FST_WEBSOCK_TOO_MANY_JOINS' }

void t.test('joins count towards maxSubscriptions, even if they share a topic', async (t) => {
  const { peer } = await startRooms(t, { options: { maxSubscriptions: 2 } })
  const watch = (ref: number): Promise<any> => peer.ask({ event: 'watch', id: 'a', ref })
  await watch(1)
  await watch(2)
  t.match((await watch(3)).error, TOO_MANY)
  peer.send({ $leave: 1 })
  t.equal((await watch(4)).error, undefined)
})

void t.test('a join whose subscriptions exceed maxSubscriptions gets a 409', async (t) => {
  const { peer, websock } = await startRooms(t, {
    check: (_id, ws) => ws.subscribe('second'), options: { maxSubscriptions: 1 }
  })
  t.match((await open(peer, 'a')).error, TOO_MANY)
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test('the seventeenth join of one kept topic gets a 409', async (t) => {
  const { peer } = await startRooms(t)
  for (let ref = 0; ref < 16; ref++) await open(peer, 'a', ref)
  t.match((await open(peer, 'a', 16)).error, TOO_MANY)
  peer.send({ $leave: 5 })
  t.match((await open(peer, 'a', 17)).topics[1], /\.5$/, 'a leave frees its copy number')
})
