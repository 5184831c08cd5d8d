// What `ws` subscribes to, follows and tracks belongs to the connection, whatever a call does.
import t from 'tap'
import { topic, typed, type Websock } from '../../../src/index.ts'
import type { Callback } from '../../helpers/procedures/failures.ts'
import { procedure, start, statusError } from '../../helpers/procedures/server.ts'
import type { Teardown } from '../../helpers/server.ts'
import { turns } from '../../helpers/until.ts'

const history = topic('history', { keep: { messages: 10, ms: 60_000 } })

async function gainAccess (ws: any): Promise<void> {
  ws.subscribe('room')
  ws.track('room', 'ann', 'active')
  await ws.follow(history)
}

/** Returns the numbers of subscriptions and followers, and the metas of the room's entries. */
function accessOf (websock: Websock): unknown[] {
  const { subscriptions, kept } = websock.stats()
  return [subscriptions, kept.followers, websock.presence('room').map(({ meta }) => meta)]
}

function startRoom (t: Teardown, procedures: object, handler: Record<string, Callback> = {}) {
  return start(t, procedures, { schemas: { send: typed() }, handler })
}

void t.test('what a mutation adds to ws outlives its failure', async (t) => {
  const enter = procedure.mutation({
    async handler (_input, { ws }) {
      await gainAccess(ws)
      throw statusError(403)
    }
  })
  const { peer, websock } = await startRoom(t, { enter })
  peer.call('enter', 1)
  t.strictSame([await peer.rest(), accessOf(websock)], [['1 403'], [1, 1, ['active']]])
  websock.broadcast('room', { text: 'plain' })
  t.strictSame(await peer.next(), { text: 'plain' })
})

void t.test('what the guard adds to ws outlives the failure of its call', async (t) => {
  const enter = procedure.mutation({ handler () { throw statusError(403) } })
  const guard: Callback = ({ $call }, _state, ws) => $call === 'enter' ? gainAccess(ws) : undefined
  const { peer, websock } = await startRoom(t, { enter }, { guard })
  peer.call('enter', 1)
  t.strictSame([await peer.rest(), accessOf(websock)], [['1 403'], [1, 1, ['active']]])
})

void t.test('a failed join leaves what ws holds of its topics', async (t) => {
  const enter = procedure.join({
    message: typed(),
    async handler (_input, call) {
      await call.subscribe('room')
      call.track('room', 'ann', 'joining')
      await call.follow(history)
      throw statusError(403)
    }
  })
  const { peer, websock } = await startRoom(t, { enter }, { init: (_args, ws) => gainAccess(ws) })
  peer.join('enter', 1)
  t.strictSame([await peer.rest(), accessOf(websock)], [['1 403'], [1, 1, ['active']]])
  websock.broadcast('room', { text: 'plain' })
  const position = await websock.broadcast(history, { text: 'kept' })
  t.strictSame(await peer.take(2), [{ text: 'plain' }, { text: 'kept', position }])
})

void t.test('a failed mutation does not undo ws.unsubscribe or ws.untrack', async (t) => {
  const leave = procedure.mutation({
    handler (_input, { ws }) {
      ws.unsubscribe('room')
      ws.unsubscribe(history)
      ws.untrack('room', 'ann')
      throw statusError(403)
    }
  })
  const { peer, websock } = await startRoom(t, { leave }, { init: (_args, ws) => gainAccess(ws) })
  peer.call('leave', 1)
  t.strictSame([await peer.rest(), accessOf(websock)], [['1 403'], [0, 0, []]])
})

void t.test('the reply of a mutation precedes the messages of what it has added', async (t) => {
  const enter = procedure.mutation({
    async handler (_input, { ws, server }) {
      await gainAccess(ws)
      server.websock.broadcast('room', { text: 'plain' })
      await server.websock.broadcast(history, { text: 'kept' })
      await turns()
    }
  })
  const { peer } = await startRoom(t, { enter })
  t.strictSame(await peer.ask('enter'), { $reply: 'enter' })
  t.strictSame((await peer.take(2)).map(({ text }) => text).sort(), ['kept', 'plain'])
})

void t.test('a second ws.follow replaces the first cursor of its topic', async (t) => {
  const follow = procedure.mutation({ handler: (_input, { ws }) => ws.follow(history) })
  const { peer, websock } = await startRoom(t, { follow })
  for (let count = 0; count < 2; count++) await peer.ask('follow')
  const position = await websock.broadcast(history, { text: 'kept' })
  t.strictSame([await peer.next(), await peer.rest()], [{ text: 'kept', position }, []])
})

void t.test('ws.subscribe above maxSubscriptions throws, counting the joins too', async (t) => {
  const { peer, logs } = await start(t, {
    watch: procedure.join({ message: typed(), handler: (_input, call) => call.subscribe('a') }),
    listen: procedure.mutation({ handler (_input, { ws }) { ws.subscribe('b') } })
  }, { options: { maxSubscriptions: 1 } })
  peer.join('watch', 1)
  peer.call('listen', 2)
  t.strictSame(await peer.rest(), ['1 ok', '2 500'])
  t.strictSame(logs.map(({ err }) => err?.code), ['FST_WEBSOCK_LIMIT_REACHED'])
})

void t.test('ws gives up what it holds, and nothing if it holds nothing', async (t) => {
  const leave = procedure.mutation({
    handler (_input, { ws }) {
      ws.unsubscribe('room')
      ws.untrack('room', 'ann')
      ws.unsubscribe(history)
    }
  })
  const enter = procedure.mutation({ handler: (_input, { ws }) => gainAccess(ws) })
  const { peer, websock } = await startRoom(t, { enter, leave })
  peer.call('leave', 1)
  peer.call('enter', 2)
  t.strictSame([await peer.rest(), accessOf(websock)], [['1 ok', '2 ok'], [1, 1, ['active']]])
  peer.call('leave', 3)
  t.strictSame([await peer.rest(), accessOf(websock)], [['3 ok'], [0, 0, []]])
})

void t.test('ws subscribes to nothing once its connection is closing', async (t) => {
  const enter = procedure.mutation({
    handler (_input, { ws, server }) {
      ws.close()
      ws.subscribe('room')
      t.equal(server.websock.stats().subscriptions, 0)
    }
  })
  t.plan(2)
  const { peer } = await startRoom(t, { enter })
  peer.call('enter', 1)
  t.equal((await peer.client.closed).code, 1000)
})
