import type { Test } from 'tap'
import { typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { lines } from '../../helpers/procedures/rooms.ts'
import { procedure, start } from '../../helpers/procedures/server.ts'
import { turns, watchProcess } from '../../helpers/until.ts'

const message = typed()
const PROCEDURES = {
  subscribe: procedure.join({ message, handler: (_input, call) => call.subscribe('a') }),
  follow: procedure.join({ message, handler: (_input, call) => call.follow(lines('a')) }),
  subscribeWs: procedure.mutation({
    handler (_input, { ws }) {
      ws.subscribe('a')
      return ws.subscriptionReady('a')
    }
  }),
  followWs: procedure.mutation({ async handler (_input, { ws }) { await ws.follow(lines('a')) } }),
  appendInTask: procedure.mutation({
    handler (_input, { ws }) {
      ws.run(async () => {
        await turns()
        void ws.append(lines('a'), { text: 'hi' }, { id: '1' })
      })
    }
  })
}

async function startInOutage (t: Test, clock: FrozenClock, outageMs: number) {
  const network = new MemoryNetwork({ log: true })
  const rooms = await start(t, PROCEDURES, {
    schemas: { send: typed() }, websock: { engine: network.createEngine() }
  })
  await clock.runUntil(() => rooms.websock.ready())
  network.goDown()
  await clock.advance(outageMs)
  return { ...rooms, network }
}

for (const [path, limitMs] of [['subscribe', 5_000], ['follow', 2_000]] as const) {
  test(`call.${path} waits until the outage is ${limitMs} ms old`, async (t, clock) => {
    const { peer } = await startInOutage(t, clock, 1_000)
    const reply = peer.enter(path, 1)
    const waitedMs = await clock.runUntilSettled(reply)
    // An outage counts from the last sign of life of the broker, which is a little earlier.
    t.ok(waitedMs > limitMs - 1_500 && waitedMs <= limitMs - 1_000, `${waitedMs} ms`)
    t.equal((await reply).error.statusCode, 503)
  })

  test(`call.${path} does not hold the mailbox in a long outage`, async (t, clock) => {
    const { peer } = await startInOutage(t, clock, 6_000)
    for (const ref of [1, 2, 3]) peer.join(path, ref)
    const replies = await peer.take(3)
    t.strictSame(replies.map(({ error }) => error.statusCode), [503, 503, 503], 'no time passes')
  })
}

test('ws.subscriptionReady waits out a long outage', async (t, clock) => {
  const { peer, network } = await startInOutage(t, clock, 6_000)
  const reply = peer.ask('subscribeWs')
  await clock.advance(6_000)
  network.goUp()
  await clock.runUntilSettled(reply)
  t.strictSame(await reply, { $reply: 'subscribeWs', result: true })
})

test('ws.follow waits 2 s in a long outage', async (t, clock) => {
  const { peer, network } = await startInOutage(t, clock, 6_000)
  const reply = peer.ask('followWs')
  await clock.advance(1_000)
  network.goUp()
  await clock.runUntilSettled(reply)
  t.strictSame(await reply, { $reply: 'followWs' })
})

test('an unconfirmed ws.append that a task does not await closes with 1013', async (t, clock) => {
  const unhandled = watchProcess(t, 'unhandledRejection')
  const { peer } = await startInOutage(t, clock, 1_000)
  await peer.ask('appendInTask')
  await clock.runUntilSettled(peer.client.closed)
  t.strictSame([await peer.client.closed, unhandled], [{ code: 1013, reason: 'broker away' }, []])
})
