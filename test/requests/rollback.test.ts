import t from 'tap'
import { topic, type Websock } from '../../src/index.ts'
import type { Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { errorReply, fail, start, statusError, type Callback, type RouteSpec } from './helpers.ts'

const history = topic('history', { keep: { messages: 10, ms: 60_000 } })
const ENTER = { event: 'enter', ref: 1 }

/** Forwards infos and presence diffs, so that the client shows what the handler received. */
const forwarding = {
  handleInfo: (info: unknown, _state: unknown, ws: any) => ws.push({ info }),
  handlePresence: ({ topic }: any, _state: unknown, ws: any) => ws.push({ presence: topic })
}

async function gainAccess (ws: any, meta = 'new'): Promise<void> {
  ws.subscribe('room')
  ws.track('room', 'ann', meta)
  await ws.follow(history, '', { last: 10 })
}

/** Causes a broadcast, an info, a presence diff and a kept message, and waits until they queue. */
async function causeTraffic (websock: Websock): Promise<void> {
  websock.broadcast('room', { text: 'broadcast' })
  websock.publish('room', 'info')
  websock.track('room', `other ${Math.random()}`)
  await websock.broadcast(history, { text: 'kept' })
  await turns()
}

/** Returns the number of subscriptions and followers, and the meta of Ann's entry. */
function accessOf (websock: Websock): unknown[] {
  const { subscriptions, kept } = websock.stats()
  const entry = websock.presence('room').find(({ key }) => key === 'ann')
  return [subscriptions, kept.followers, entry?.meta]
}

const NO_ACCESS = [0, 0, undefined]
const summarize = (messages: any[]): unknown[] =>
  messages.map(({ text, info, presence }) => text ?? info ?? `presence in ${presence}`).sort()
const ALL_TRAFFIC = ['broadcast', 'info', 'kept', 'presence in room']

/** The request `enter` gains access, sees traffic arrive, and then ends with `end`. */
function startRoom (t: Teardown, end: Callback, more: RouteSpec = {}) {
  const enter: Callback = async (message, state, ws) => {
    await gainAccess(ws)
    await causeTraffic(ws.server.websock)
    return end(message, state, ws)
  }
  return start(t, { ...more, requests: { enter }, handler: { ...forwarding, ...more.handler } })
}

const FAILURES: Record<string, Callback> = {
  'throws a 403': () => fail(statusError(403)),
  'throws an ordinary error': () => fail(new Error()),
  'replies with an error': (_message, _state, ws) => ws.reply(statusError(403)),
  'forgets to reply': () => {},
  'has a reply that cannot be serialized': (_message, _state, ws) => ws.reply(new Map()),
  'unsubscribes and then throws': (_message, _state, ws) => {
    ws.unsubscribe('room')
    throw statusError(403)
  }
}

for (const [name, end] of Object.entries(FAILURES)) {
  void t.test(`a request that ${name} leaves no access behind`, async (t) => {
    const { peer, websock } = await startRoom(t, end)
    t.hasProp(await peer.ask(ENTER), 'error')
    await causeTraffic(websock)
    t.strictSame(await peer.rest(), [])
    t.strictSame(accessOf(websock), NO_ACCESS)
  })
}

void t.test('a request that stops sends none of its buffered broadcasts', async (t) => {
  const { peer } = await startRoom(t, (_message, _state, ws) => ws.stop('normal', 4403))
  peer.send(ENTER)
  await peer.client.closed
  t.strictSame(peer.client.received, [])
})

void t.test('a successful request keeps its access, and its reply comes first', async (t) => {
  const { peer, websock } = await startRoom(t, (_message, _state, ws) => ws.reply())
  t.strictSame(await peer.ask(ENTER), { $reply: 1, result: null })
  t.strictSame(summarize(await peer.rest()), ALL_TRAFFIC)
  t.strictSame(accessOf(websock), [1, 1, 'new'])
})

void t.test('what the connection held before a failed request stays', async (t) => {
  const init = (_args: unknown, ws: any) => gainAccess(ws, 'old')
  const { peer, websock } = await startRoom(t, () => fail(statusError(403)), { handler: { init } })
  await peer.rest()
  peer.send(ENTER)
  await until(() => peer.client.received.some((data) => data.includes('403')))
  const others = (await peer.rest()).filter(({ error }) => error === undefined)
  t.strictSame([...new Set(summarize(others))], ALL_TRAFFIC)
  t.strictSame(accessOf(websock), [1, 1, 'old'])
  await causeTraffic(websock)
  t.strictSame(summarize(await peer.rest()), ALL_TRAFFIC)
})

void t.test('what an earlier request added stays when a later one fails', async (t) => {
  const { peer, websock } = await startRoom(t, ({ ref }, _state, ws) =>
    ref === '1' ? ws.reply() : fail(statusError(403)))
  peer.send(ENTER)
  peer.send({ ...ENTER, ref: 2 })
  await peer.rest()
  t.strictSame(accessOf(websock), [1, 1, 'new'])
})

void t.test('a successful request replaces an earlier cursor of the same topic', async (t) => {
  const follow: Callback = async (_message, _state, ws) => ws.reply(await ws.follow(history))
  const { peer, websock } = await start(t, { requests: { follow } })
  for (const ref of [1, 2]) await peer.ask({ event: 'follow', ref })
  await websock.broadcast(history, { text: 'kept' })
  t.strictSame(summarize(await peer.rest()), ['kept'])
})

void t.test('queued infos from other sources survive a rollback', async (t) => {
  const { peer } = await startRoom(t, (_message, _state, ws) => {
    ws.post('posted')
    ws.server.websock.publish('user', 'published')
    throw statusError(403)
  }, { handler: { init: (_args, ws) => { ws.subscribe('user') } } })
  await peer.ask(ENTER)
  t.strictSame(await peer.rest(), [{ info: 'posted' }, { info: 'published' }])
})

void t.test('presence diffs arrive again when a retry succeeds', async (t) => {
  const { peer } = await startRoom(t, ({ ref }, _state, ws) =>
    ref === '1' ? fail(statusError(403)) : ws.reply())
  await peer.ask(ENTER)
  await peer.ask({ ...ENTER, ref: 2 })
  t.ok(summarize(await peer.rest()).includes('presence in room'))
})

void t.test('a flood of broadcasts during a failed request does not close it', async (t) => {
  const { peer } = await startRoom(t, (_message, _state, ws) => {
    for (let count = 0; count < 100; count++) ws.server.websock.broadcast('room', { count })
    throw statusError(403)
  }, { options: { maxBufferedBytes: 500 } })
  t.strictSame(await peer.ask(ENTER), errorReply(1, 403))
  t.strictSame(await peer.rest(), [])
})

void t.test('what the guard subscribed to is rolled back with its request', async (t) => {
  const guard: Callback = async ({ event }, _state, ws) => {
    if (event !== 'enter') return
    await gainAccess(ws)
    await causeTraffic(ws.server.websock)
  }
  const { peer, websock } = await start(t, {
    requests: { enter: () => fail(statusError(403)) }, handler: { ...forwarding, guard }
  })
  t.strictSame(await peer.ask(ENTER), errorReply(1, 403))
  t.strictSame([await peer.rest(), accessOf(websock)], [[], NO_ACCESS])
})

void t.test('a failing task rolls back what its callback subscribed to', async (t) => {
  const { opened, open } = gate()
  const { peer, websock } = await startRoom(t, (_message, _state, ws) =>
    ws.replyLater(() => opened.then(() => fail(statusError(403)))))
  peer.send(ENTER)
  await peer.take(ALL_TRAFFIC.length)
  open()
  t.strictSame(await peer.next(), errorReply(1, 403))
  t.strictSame(accessOf(websock), NO_ACCESS)
})

void t.test('what a task subscribes to later is not rolled back', async (t) => {
  const enter: Callback = (_message, _state, ws) => ws.replyLater(async () => {
    await turns()
    ws.subscribe('room')
    throw statusError(403)
  })
  const { peer, websock } = await start(t, { requests: { enter } })
  await peer.ask(ENTER)
  t.equal(websock.stats().subscriptions, 1)
})

void t.test('a failed request does not undo ws.unsubscribe', async (t) => {
  const leave: Callback = (_message, _state, ws) => {
    ws.unsubscribe('room')
    ws.unsubscribe(history)
    ws.untrack('room', 'ann')
    throw statusError(403)
  }
  const init = (_args: unknown, ws: any) => gainAccess(ws)
  const { peer, websock } = await start(t, { requests: { leave }, handler: { init } })
  await peer.ask({ event: 'leave', ref: 1 })
  t.strictSame(accessOf(websock), NO_ACCESS)
})

void t.test('a rollback after a disconnect does not bring a presence entry back', async (t) => {
  const { opened, open } = gate()
  let isTerminated = false
  const { peer, websock } = await start(t, {
    requests: {
      async rename (_message, _state, ws) {
        ws.track('room', 'ann', 'new')
        await opened
        throw statusError(403)
      }
    },
    handler: {
      init: (_args, ws) => gainAccess(ws, 'old'),
      terminate: () => { isTerminated = true }
    }
  })
  peer.send({ event: 'rename', ref: 1 })
  await until(() => accessOf(websock)[2] === 'new')
  peer.client.socket.terminate()
  await until(() => websock.stats().subscriptions === 0)
  open()
  await until(() => isTerminated)
  t.strictSame(accessOf(websock), NO_ACCESS)
})

void t.test('a shutdown during ws.ask rolls the request back', async (t) => {
  const { peer, websock } = await start(t, {
    requests: {
      async enter (_message, _state, ws) {
        ws.subscribe('room')
        return ws.reply(await ws.ask({ event: 'password' }))
      }
    },
    handler: { handleDrain () {} },
    options: { terminateTimeoutMs: 1_000 }
  })
  await peer.ask(ENTER)
  websock.broadcast('room', { text: 'secret' })
  await websock.drain()
  await peer.client.closed
  t.equal(peer.client.received.length, 1, 'only the question')
})
