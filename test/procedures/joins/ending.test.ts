import t from 'tap'
import { typed, type Websock } from '../../../src/index.ts'
import { codedError, errorReply, type Callback } from '../../helpers/procedures/failures.ts'
import {
  countHeld, lines, ONE_ROOM, open, REVOKED, startRooms, takeRest, textsFor
} from '../../helpers/procedures/rooms.ts'
import { procedure } from '../../helpers/procedures/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'

const onPresence: Callback = (_diff, call) => call.send({ text: 'presence' })

/** Causes an info and a presence diff in a room, and waits until they are delivered. */
async function causeEvents (websock: Websock, id: string): Promise<void> {
  websock.publish(id, { text: 'info' })
  websock.track(id, 'bob')
  await turns()
}

void t.test('a leave ends the subscription, the cursor and the presence entry', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', 7)
  t.strictSame(countHeld(websock), ONE_ROOM)
  peer.leave(7)
  t.strictSame([await peer.rest(), countHeld(websock)], [[], [0, 0, 0]])
})

void t.test('a leave reaches neither the guard nor a callback', async (t) => {
  const seen: unknown[] = []
  const record: Callback = (message) => { seen.push(message.$call) }
  const { peer } = await startRooms(t, {
    handler: { guard: record, handleIn: record, handleInvalid: record }
  })
  await open(peer, 'a')
  peer.leave('a')
  await peer.rest()
  t.strictSame(seen, ['open', 'state', 'state'])
})

void t.test('malformed and unknown leaves are ignored', async (t) => {
  const { peer, websock, logs } = await startRooms(t)
  await open(peer, 'a')
  for (const $leave of ['b', '', null, 1.5, true, {}, ['a'], 'x'.repeat(65), '__proto__']) {
    peer.send({ $leave })
  }
  t.strictSame([await peer.rest(), countHeld(websock), logs], [[], ONE_ROOM, []])
})

void t.test('a leave keeps what init and other joins hold', async (t) => {
  const init: Callback = (_args, ws) => { ws.subscribe('b') }
  const { peer, websock } = await startRooms(t, { schemas: { send: typed() }, handler: { init } })
  await open(peer, 'a', 1)
  const staying = await open(peer, 'a', 2)
  await open(peer, 'b', 3)
  peer.leave(1)
  peer.leave(3)
  await peer.rest()
  t.strictSame(countHeld(websock), [4, 1, 1], 'one room, and the subscription of init')
  await websock.broadcast(lines('a'), { text: 'kept' })
  websock.broadcast('a', { text: 'plain' })
  t.strictSame(textsFor(staying, await takeRest(peer)), ['kept', 'plain'])
})

void t.test('a leave restores the presence meta of the join that stays', async (t) => {
  const appear = procedure.join({
    input: typed(), handler: (meta, call) => call.track('a', 'ann', meta)
  })
  const { peer, websock } = await startRooms(t, { procedures: { appear } })
  for (const meta of ['reading', 'editing']) await peer.enter('appear', meta, meta)
  peer.leave('editing')
  await peer.rest()
  t.strictSame(websock.presence('a').map(({ meta }) => meta), ['reading'])
})

void t.test('a join gets infos and presence diffs until it is left', async (t) => {
  const { peer, websock } = await startRooms(t, { onPresence })
  await peer.enter('watch', 1, 'a')
  await causeEvents(websock, 'a')
  t.strictSame(await peer.rest(), ['to 1: {"text":"info"}', 'to 1: {"text":"presence"}'])
  await peer.enter('watch', 2, 'b')
  peer.leave(2)
  await peer.rest()
  await causeEvents(websock, 'b')
  t.strictSame(await peer.rest(), [])
})

void t.test('a failed join delivers nothing of its room', async (t) => {
  const { peer, websock } = await startRooms(t, {
    async check (id, { server }) {
      server.websock.broadcast(id, { text: 'plain' })
      await server.websock.broadcast(lines(id), { text: 'kept' })
      await causeEvents(server.websock, id)
      throw codedError(403)
    },
    onPresence
  })
  t.strictSame(await open(peer, 'a'), errorReply('a', 403))
  t.strictSame(await peer.rest(), [])
  t.strictSame(countHeld(websock), [0, 0, 1], 'only Bob is present')
})

void t.test('a join with the ref of an earlier one replaces it', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', 1)
  await open(peer, 'b', '1')
  t.strictSame([countHeld(websock), websock.presence('a')], [ONE_ROOM, []])
})

void t.test('joins without a ref do not replace each other', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a', null)
  await open(peer, 'b', null)
  t.strictSame(countHeld(websock), ONE_ROOM.map((count) => 2 * count))
})

void t.test('a disconnect ends every join', async (t) => {
  const { peer, websock } = await startRooms(t)
  await open(peer, 'a')
  await open(peer, 'b')
  peer.client.socket.terminate()
  await until(() => websock.connections.size === 0)
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test("a leave does not stop the connection's tasks or reset its state", async (t) => {
  const { opened, open: release } = gate()
  const work = procedure.join({
    handler (_input, { ws, setState }) {
      ws.run(() => opened.then(() => ws.send({ text: 'from the task' })))
      setState('joined')
    }
  })
  const { peer } = await startRooms(t, { procedures: { work }, schemas: { send: typed() } })
  await peer.enter('work', 1)
  peer.leave(1)
  t.equal((await peer.ask('state')).result, 'joined')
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
    t.strictSame(await takeRest(peer), [1, 2].map(($ended) => ({ $ended, error: REVOKED })))
    t.strictSame(countHeld(websock), ONE_ROOM)
  })
}

void t.test('a revoked join gets none of the infos and presence diffs that follow', async (t) => {
  const { peer, websock } = await startRooms(t, { onPresence })
  await open(peer, 'a')
  await peer.rest()
  websock.publish('a', { revoke: 'a' })
  await causeEvents(websock, 'a')
  t.strictSame(await takeRest(peer), [{ $ended: 'a', error: REVOKED }])
})

void t.test('a revocation published during the permission check fails the join', async (t) => {
  const { peer, websock } = await startRooms(t, {
    async check (id, { server }) {
      server.websock.publish(id, { revoke: id })
      await turns()
    }
  })
  t.strictSame(await open(peer, 'a'), { $reply: 'a', error: REVOKED })
  t.strictSame([await peer.rest(), countHeld(websock)], [[], [0, 0, 0]])
})

void t.test('a join revoked while its handler runs gets a 403, not its result', async (t) => {
  const { peer, websock, logs } = await startRooms(t, {
    async check (id, call) {
      call.ws.unsubscribe(id)
      await call.subscribe('afterwards')
    }
  })
  t.strictSame(await open(peer, 'a'), { $reply: 'a', error: REVOKED })
  t.strictSame([await peer.rest(), countHeld(websock), logs], [[], [0, 0, 0], []])
})

// ── limits

const TOO_MANY = { statusCode: 409, code: 'FST_WEBSOCK_TOO_MANY_JOINS' }

void t.test('joins count towards maxSubscriptions, even if they share a topic', async (t) => {
  const { peer } = await startRooms(t, { options: { maxSubscriptions: 2 } })
  const watch = (ref: number): Promise<any> => peer.enter('watch', ref, 'a')
  await watch(1)
  await watch(2)
  t.match((await watch(3)).error, TOO_MANY)
  peer.leave(1)
  t.equal((await watch(4)).error, undefined)
})

void t.test('a join whose subscriptions exceed maxSubscriptions gets a 409', async (t) => {
  const { peer, websock } = await startRooms(t, {
    check: (_id, call) => call.subscribe('second'), options: { maxSubscriptions: 1 }
  })
  t.match((await open(peer, 'a')).error, TOO_MANY)
  t.strictSame(countHeld(websock), [0, 0, 0])
})

void t.test('the seventeenth join of one kept topic gets a 409', async (t) => {
  const log = procedure.join({
    message: typed(), handler: (_input, call) => call.follow(lines('a'))
  })
  const { peer } = await startRooms(t, { procedures: { log } })
  for (let ref = 0; ref < 16; ref++) await peer.enter('log', ref)
  t.match((await peer.enter('log', 16)).error, TOO_MANY)
  peer.leave(5)
  t.match((await peer.enter('log', 17)).topics[0], /\.5$/, 'a leave frees its copy number')
})
