// The pitfalls that the manual warns of.
import t from 'tap'
import { createApi, joinRoom } from '../../src/client/index.ts'
import { topic, typed } from '../../src/index.ts'
import { openClient } from '../helpers/client/open-client.ts'
import { brief, procedure, start, statusError } from '../helpers/procedures/server.ts'
import { startProxy } from '../helpers/proxy.ts'
import { startUntyped, type Teardown } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

const KEEP = { messages: 100, ms: 60_000 }

void t.test("a guard's subscription follows the reply, and outlasts a failure", async (t) => {
  const [started, checked] = [gate(), gate()]
  const watch = procedure.mutation({
    async handler () {
      started.open()
      await checked.opened
      throw statusError(403)
    }
  })
  const { peer, websock } = await start(t, { watch }, {
    schemas: { send: typed() },
    handler: { guard (_call, _state, ws) { ws.subscribe('news') } }
  })
  peer.call('watch', 'a')
  await started.opened
  websock.broadcast('news', { n: 1 })
  checked.open()
  t.strictSame((await peer.take(2)).map(brief), ['a 403', '{"n":1}'])

  websock.broadcast('news', { n: 2 })
  t.strictSame(await peer.rest(), ['{"n":2}'])
})

void t.test('what handleInvalid subscribes to or tracks outlasts the 400 of a call', async (t) => {
  const { peer, websock } = await start(t, {}, {
    schemas: { send: typed() },
    handler: {
      handleInvalid (_problem, _state, ws) {
        ws.subscribe('news')
        ws.track('readers', 'ann')
      }
    }
  })
  t.equal(brief(await peer.ask('missing')), 'missing 400')
  websock.broadcast('news', { n: 1 })
  t.strictSame(await peer.rest(), ['{"n":1}'])
  t.strictSame(websock.presence('readers').map(({ key }) => key), ['ann'])
})

/** A join that follows the topic, and replays its newest message. */
function following (room: object): object {
  return procedure.join({
    message: typed(),
    async handler (_input, call) { await call.follow(room, { last: 1 }) }
  })
}

void t.test('a client reads more history than last by editing its position', async (t) => {
  const room = topic<{ Message: object }>('room', { keep: KEEP })
  const { peer, websock } = await start(t, { open: following(room) })
  for (const n of [1, 2, 3, 4]) await websock.broadcast(room, { n })
  const { position } = await peer.enter('open', 'a')
  t.strictSame(await peer.rest(), ['broadcast {"n":4}'])

  // The position is that of the third message, and contains a counter.
  const since = position.replace(/(?<=\.)\d+/, (counter: string) => Number(counter) - 2)
  peer.send({ $call: 'open', kind: 'join', ref: 'b', since })
  t.hasStrict(await peer.next(), { recovered: true })
  t.strictSame(await peer.rest(), [2, 3, 4].map((n) => `broadcast {"n":${n}}`))
})

/** Joins a board with the ref `a`, and then blocks the mailbox with the mutation `b`. */
async function joinAndBlock (t: Teardown) {
  const [started, finished] = [gate(), gate()]
  const open = procedure.join({
    message: typed(),
    async handler (_input, call) { await call.subscribe('board') }
  })
  const slow = procedure.mutation({
    async handler () {
      started.open()
      await finished.opened
    }
  })
  const { peer, websock } = await start(t, { open, slow }, {
    handler: {
      init (_args, ws) { ws.subscribe('removals') },
      handleInfo (name, _state, ws) { ws.unsubscribe(name) }
    }
  })
  await peer.enter('open', 'a')
  peer.call('slow', 'b')
  await started.opened
  return { peer, websock, unblock: finished.open }
}

void t.test("a revocation by info waits behind the client's own calls", async (t) => {
  const { peer, websock, unblock } = await joinAndBlock(t)
  websock.publish('removals', 'board')
  websock.broadcast('board', { n: 1 })
  unblock()
  t.strictSame(await peer.rest(), ['broadcast {"n":1}', 'b ok', 'a ended 403'])
})

void t.test("revoke does not wait behind the client's own calls", async (t) => {
  const { peer, websock, unblock } = await joinAndBlock(t)
  await websock.revoke('board')
  websock.broadcast('board', { n: 1 })
  unblock()
  t.strictSame(await peer.rest(), ['a ended 403', 'b ok'])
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
    const recoveries: boolean[] = []
    const { app, port } = await startUntyped(t, {
      schema: { websocket: { send: typed() } },
      websocketHandler: {
        async init ({ query }, ws) {
          const { recovered } = await ws.follow(room, query.since, { last: 1 })
          recoveries.push(recovered)
        }
      }
    })
    await app.websock.broadcast(room, { n: 1 })
    const proxy = await startProxy(t, port)
    openClient(t, ({ position = '' }) => `ws://127.0.0.1:${proxy.port}/?since=${position}`, {
      position,
      onMessage: () => { if (recoveries.length === 1) proxy.cut() }
    })
    await until(() => recoveries.length === 2)
    t.strictSame(recoveries, [false, isRecovered])
  })
}

void t.test('a join recovers without the option position, whatever keep.field is', async (t) => {
  const room = topic<{ Message: object }>('room', { keep: { ...KEEP, field: 'cursor' } })
  const { server, websock } = await start(t, { open: following(room) })
  await websock.broadcast(room, { n: 1 })
  const proxy = await startProxy(t, server.port)
  const api: any = createApi(openClient(t, `ws://127.0.0.1:${proxy.port}/`))
  const recoveries: boolean[] = []
  joinRoom(api.open, undefined, {
    onJoin: ({ recovered }) => recoveries.push(recovered),
    onMessage: () => { if (recoveries.length === 1) proxy.cut() }
  })
  await until(() => recoveries.length === 2)
  t.strictSame(recoveries, [false, true])
})
