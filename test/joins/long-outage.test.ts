import type { Test } from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../pubsub/frozen-clock.ts'
import type { Callback } from '../requests/helpers.ts'
import { lines, startRooms } from './helpers.ts'

const awaitReady: Callback = async (_message, _state, ws) => {
  ws.subscribe('a')
  return ws.reply(await ws.subscriptionReady('a'))
}

const follow: Callback = async (_message, _state, ws) => {
  await ws.follow(lines('a'))
  return ws.reply()
}

async function startInOutage (t: Test, clock: FrozenClock, outageMs: number) {
  const network = new MemoryNetwork({ log: true })
  const rooms = await startRooms(t, {
    joins: { joinReady: awaitReady, joinFollow: follow },
    requests: { requestReady: awaitReady, requestFollow: follow }
  }, { websock: { engine: network.createEngine() } })
  await clock.runUntil(() => rooms.websock.ready())
  network.goDown()
  await clock.advance(outageMs)
  return { ...rooms, network }
}

for (const [event, limitMs] of [['joinReady', 5_000], ['joinFollow', 2_000]] as const) {
  test(`${event} waits until the outage is ${limitMs} ms old`, async (t, clock) => {
    const { peer } = await startInOutage(t, clock, 1_000)
    const reply = peer.ask({ event, ref: 1 })
    const waitedMs = await clock.runUntilSettled(reply)
    // An outage counts from the last sign of life of the broker, which is a little earlier.
    t.ok(waitedMs > limitMs - 1_500 && waitedMs <= limitMs - 1_000, `${waitedMs} ms`)
    t.equal((await reply).error.statusCode, 503)
  })

  test(`${event} does not hold the mailbox in a long outage`, async (t, clock) => {
    const { peer } = await startInOutage(t, clock, 6_000)
    for (const ref of [1, 2, 3]) peer.send({ event, ref })
    const replies = await peer.take(3)
    t.strictSame(replies.map(({ error }) => error.statusCode), [503, 503, 503], 'no time passes')
  })
}

test('outside a join, ws.subscriptionReady waits out a long outage', async (t, clock) => {
  const { peer, network } = await startInOutage(t, clock, 6_000)
  const reply = peer.ask({ event: 'requestReady', ref: 1 })
  await clock.advance(6_000)
  network.goUp()
  await clock.runUntilSettled(reply)
  t.strictSame(await reply, { $reply: 1, result: true })
})

test('outside a join, ws.follow waits 2 s in a long outage', async (t, clock) => {
  const { peer, network } = await startInOutage(t, clock, 6_000)
  const reply = peer.ask({ event: 'requestFollow', ref: 1 })
  await clock.advance(1_000)
  network.goUp()
  await clock.runUntilSettled(reply)
  t.strictSame(await reply, { $reply: 1, result: null })
})
