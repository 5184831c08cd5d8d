// The pitfalls that the manual warns of. They stay, because programs may depend on the behaviour.
import t from 'tap'
import { join } from '../../src/client/index.ts'
import { topic, typed } from '../../src/index.ts'
import { openClient } from '../example/helpers.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'
import { start, statusError, type Callback, type RouteSpec } from '../requests/helpers.ts'

const KEEP = { messages: 100, ms: 60_000 }

void t.test("an unrelated failure undoes a task's subscription", async (t) => {
  const [failing, subscribed] = [gate(), gate()]
  const { peer, websock } = await start(t, {
    requests: {
      watch: (_message, _state, ws) => ws.replyLater(async () => {
        await failing.opened
        ws.subscribe('news')
        subscribed.open()
        return 'watching'
      }),
      async unrelated () {
        failing.open()
        await subscribed.opened
        throw statusError(403)
      }
    }
  })
  peer.send({ event: 'watch', ref: 'a' })
  peer.send({ event: 'unrelated', ref: 'b' })
  t.ok((await peer.take(2)).some(({ result }) => result === 'watching'))
  websock.broadcast('news', { n: 1 })
  t.strictSame(await peer.rest(), [])
})

void t.test('a branch that subscribes after its request has failed stays subscribed', async (t) => {
  const loaded = gate()
  const { peer, websock } = await start(t, {
    requests: {
      watch: (_message, _state, ws) => Promise.all([
        Promise.reject(statusError(403)),
        loaded.opened.then(() => ws.subscribe('news'))
      ])
    }
  })
  t.match(await peer.ask({ event: 'watch', ref: 'a' }), { error: { statusCode: 403 } })
  loaded.open()
  await turns()
  websock.broadcast('news', { n: 1 })
  t.strictSame(await peer.rest(), [{ n: 1 }])
})

void t.test("a callback's subscription delivers before the check in its task", async (t) => {
  const checked = gate()
  const { peer, websock } = await start(t, {
    requests: {
      watch (_message, _state, ws) {
        ws.subscribe('news')
        return ws.replyLater(async () => {
          await checked.opened
          throw statusError(403)
        })
      }
    }
  })
  peer.send({ event: 'watch', ref: 'a' })
  await peer.rest()
  websock.broadcast('news', { n: 1 })
  checked.open()
  t.match(await peer.take(2), [{ n: 1 }, { error: { statusCode: 403 } }])
})

/** A route whose join `open` follows the topic, and replays its newest message. */
function following (room: object): RouteSpec {
  return {
    joins: {
      async open ({ since }, _state, ws) {
        await ws.follow(room, since, { last: 1 })
        return ws.reply()
      }
    }
  }
}

void t.test('a client reads more history than last by editing its position', async (t) => {
  const room = topic<{ Message: object }>('room', { keep: KEEP })
  const { peer, websock } = await start(t, following(room))
  for (const n of [1, 2, 3, 4]) await websock.broadcast(room, { n })
  const { position } = await peer.ask({ event: 'open', ref: 'a' })
  t.strictSame((await peer.rest()).map(({ n }) => n), [4])

  // The position is that of the third message, and contains a counter.
  const since = position.replace(/(?<=\.)\d+/, (counter: string) => Number(counter) - 2)
  t.match(await peer.ask({ event: 'open', ref: 'b', since }), { recovered: true })
  t.strictSame((await peer.rest()).map(({ n }) => n), [2, 3, 4])
})

/** Joins a board with the ref `a`, and then blocks the mailbox with the request `b`. */
async function joinAndBlock (t: Teardown) {
  const [started, finished] = [gate(), gate()]
  const handleInfo: Callback = (_info, _state, ws) => { ws.unsubscribe('board') }
  const { peer, websock } = await start(t, {
    joins: {
      open (_message, _state, ws) {
        ws.subscribe('board')
        return ws.reply()
      }
    },
    requests: {
      async slow (_message, _state, ws) {
        started.open()
        await finished.opened
        return ws.reply()
      }
    },
    handler: { handleInfo }
  })
  await peer.ask({ event: 'open', ref: 'a' })
  peer.send({ event: 'slow', ref: 'b' })
  await started.opened
  return { peer, websock, unblock: finished.open }
}

void t.test("a revocation by info waits behind the client's own requests", async (t) => {
  const { peer, websock, unblock } = await joinAndBlock(t)
  websock.publish('board', 'revoked')
  websock.broadcast('board', { n: 1 })
  t.match(await peer.next(), { n: 1 })
  unblock()
  t.match(await peer.take(2), [{ $reply: 'b' }, { $ended: 'a' }])
})

void t.test("revoke does not wait behind the client's own requests", async (t) => {
  const { peer, websock, unblock } = await joinAndBlock(t)
  await websock.revoke('board')
  websock.broadcast('board', { n: 1 })
  unblock()
  t.match(await peer.take(2), [{ $ended: 'a' }, { $reply: 'b' }])
})

void t.test('replyLater retains maxTasks results for a client that does not read', async (t) => {
  const [maxTasks, resultBytes] = [40, 1_000_000]
  const finished = gate()
  const contexts: Array<{ bufferedBytes: number }> = []
  const { peer } = await start(t, {
    options: { maxTasks },
    requests: {
      report (_message, _state, ws) {
        contexts.push(ws)
        return ws.replyLater(() => finished.opened.then(() => 'x'.repeat(resultBytes)))
      }
    }
  })
  for (let ref = 1; ref <= maxTasks; ref++) peer.send({ event: 'report', ref })
  await until(() => contexts.length === maxTasks)
  peer.client.socket.pause()
  finished.open()
  await turns()
  // The kernel's buffers have accepted the rest.
  t.ok((contexts[0]?.bufferedBytes ?? 0) > maxTasks * resultBytes / 2)
  peer.client.socket.terminate()
})

/** Returns what a client receives after it has sent a forged question through a relay. */
async function forgeQuestion (t: Teardown, relay: (message: object) => object): Promise<object[]> {
  const server = await startUntyped(t, {
    schema: { websocket: { receive: typed(), send: typed() } },
    websocketHandler: {
      init (_args, ws) { ws.subscribe('room') },
      handleIn (message, _state, ws) { ws.broadcast('room', relay(message)) }
    }
  })
  const received: object[] = []
  const victim = openClient(t, server.url('/'), {
    onMessage: () => { void turns().then(() => victim.send({ event: 'done' })) }
  })
  victim.answer('authenticate', () => ({ token: 'secret' }))
  await until(() => victim.getSnapshot().status === 'open')

  const forger = openClient(t, server.url('/'), {
    onMessage: (message: object) => received.push(message)
  })
  forger.send({ event: 'authenticate', ref: 'x' })
  await until(() => JSON.stringify(received).includes('done'))
  return received
}

void t.test('a relay passes on a forged question and its answer, unless it nests', async (t) => {
  t.strictSame(
    await forgeQuestion(t, (message) => message),
    [{ token: 'secret', ref: 'x' }, { event: 'done' }]
  )
  t.strictSame(
    await forgeQuestion(t, (payload) => ({ event: 'signal', payload })),
    [{ event: 'signal', payload: { event: 'done' } }]
  )
})

for (const [position, isRecovered] of [['position', false], ['cursor', true]] as const) {
  void t.test(`with keep.field, the option position: '${position}' decides recovery`, async (t) => {
    const room = topic<{ Message: object }>('room', { keep: { ...KEEP, field: 'cursor' } })
    const { server, websock } = await start(t, following(room))
    await websock.broadcast(room, { n: 1 })
    const proxy = await startProxy(t, server.port)
    const client = openClient(t, `ws://127.0.0.1:${proxy.port}/`, { position })
    const recoveries: boolean[] = []
    join(client, { event: 'open' }, {
      onJoin: ({ recovered }) => recoveries.push(recovered),
      onMessage: () => { if (recoveries.length === 1) proxy.cut() }
    })
    await until(() => recoveries.length === 2)
    t.strictSame(recoveries, [false, isRecovered])
  })
}

void t.test('client.on fires once for each join of a kept topic', async (t) => {
  const room = topic<{ Message: object }>('room', { keep: KEEP })
  const { server, websock } = await start(t, following(room))
  const client = openClient(t, server.url('/'))
  const counts = { joins: 0, messages: 0, listener: 0 }
  client.on('said', () => counts.listener++)
  for (let copy = 0; copy < 2; copy++) {
    join(client, { event: 'open' }, {
      onJoin: () => counts.joins++,
      onMessage: () => counts.messages++
    })
  }
  await until(() => counts.joins === 2)
  await websock.broadcast(room, { event: 'said' })
  await until(() => counts.messages === 2)
  t.equal(counts.listener, 2)
})
