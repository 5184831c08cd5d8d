import type { Test } from 'tap'
import { createCaller, topic, typed } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import {
  aborted, brief, connectPeer, procedure, start, statusError
} from '../../helpers/procedures/server.ts'
import { gate, until } from '../../helpers/until.ts'

const LINES = topic<{ Message: object }>('lines', { keep: { messages: 10, ms: 60_000 } })

async function startOnNetwork (t: Test, clock: FrozenClock) {
  const events: string[] = []
  const guarded = procedure.use(async (_input, { revokeOn }) => {
    events.push('waiting')
    await revokeOn('access')
    events.push('resolved')
  })
  const procedures = {
    guarded: guarded.join({ concurrent: true, handler () { events.push('handler') } }),
    feed: guarded.stream({ async * handler (_input, { signal }) { yield await aborted(signal) } }),
    hasty: procedure.join({ message: typed(), handler (_input, call) { call.subscribe('room') } }),
    log: procedure.join({ message: typed(), handler: (_input, call) => call.follow(LINES) }),
    plain: procedure.join({ handler () {} }),
    say: procedure.mutation({
      handler (_input, { append, ref }) {
        events.push('appending')
        append(LINES, {}, { id: [ref] })
      }
    })
  }
  const network = new MemoryNetwork({ log: true })
  const started = await start(t, procedures, {
    websock: { engine: network.createEngine() },
    handler: { mapError: () => statusError(418) }
  })
  await clock.runUntil(() => started.websock.ready())
  return { ...started, network, events, procedures }
}

test('revokeOn resolves after 5 s of an outage, and no later step starts', async (t, clock) => {
  const { peer, network, events } = await startOnNetwork(t, clock)
  network.goDown()
  peer.join('guarded', 1)
  await until(() => events.length > 0)
  await clock.advance(4_000)
  t.strictSame(await peer.rest(), [])
  await clock.advance(1_000)
  t.strictSame([await peer.rest(), events], [['1 503'], ['waiting', 'resolved']])
})

test('in a long outage, calls that need the broker fail immediately', async (t, clock) => {
  const { peer, network, websock } = await startOnNetwork(t, clock)
  network.goDown()
  await clock.advance(6_000)
  for (const path of ['guarded', 'hasty', 'log', 'plain']) peer.join(path, path)
  t.strictSame((await peer.rest()).sort(), ['guarded 503', 'hasty 503', 'log 503', 'plain ok'])
  t.strictSame([websock.stats().subscriptions, websock.stats().kept.followers], [0, 0])
})

test('a revocation before the broker confirms stops the handler', async (t, clock) => {
  const { peer, network, events, websock } = await startOnNetwork(t, clock)
  network.goDown()
  peer.join('guarded', 1)
  await until(() => events.length > 0)
  await t.rejects(websock.revoke('access'), { code: 'FST_WEBSOCK_UNCONFIRMED' })
  t.strictSame([await peer.rest(), events], [['1 403'], ['waiting', 'resolved']])
})

test('revokeOn resolves when its call ends, while another call still waits', async (t, clock) => {
  const { peer, network, events } = await startOnNetwork(t, clock)
  network.goDown()
  for (const ref of [1, 2]) peer.join('guarded', ref)
  await until(() => events.length === 2)
  peer.leave(1)
  t.strictSame([await peer.rest(), events], [['1 499'], ['waiting', 'waiting', 'resolved']])
})

test('a reply waits for a subscription that the handler has not awaited', async (t, clock) => {
  const { peer, network, websock } = await startOnNetwork(t, clock)
  network.goDown()
  peer.join('hasty', 1)
  await until(() => websock.stats().subscriptions === 1)
  await clock.advance(1_000)
  t.strictSame(peer.client.received, [])
  await clock.advance(4_000)
  t.equal(brief(await peer.next()), '1 503')
})

test('after a gap, the calls that use the broker end with 503', async (t, clock) => {
  const { peer, network, websock, events } = await startOnNetwork(t, clock)
  for (const path of ['guarded', 'hasty', 'log', 'plain']) await peer.enter(path, path)
  peer.stream('feed', 'feed')
  await until(() => events.filter((event) => event === 'resolved').length === 2)
  network.goDown()
  await clock.advance(100)
  network.goUp()
  await clock.runUntil(() => websock.stats().subscriptions === 0)
  t.strictSame((await peer.rest()).sort(), [
    'feed 503', 'guarded ended 503', 'hasty ended 503', 'log ended 503'
  ])
})

test('an append that fails closes the connection before any reply', async (t, clock) => {
  const { peer, network, events } = await startOnNetwork(t, clock)
  network.goDown()
  peer.call('say', 1)
  await until(() => events.length > 0)
  await clock.runUntilSettled(peer.client.closed)
  t.strictSame([(await peer.client.closed).code, peer.client.received], [1013, []])
})

test('an append that fails rejects the call of a caller with 503', async (t, clock) => {
  const { server, network, procedures } = await startOnNetwork(t, clock)
  network.goDown()
  const said = (createCaller(procedures, { server: server.app } as never) as any).say()
  await clock.runUntilSettled(said)
  t.equal(await said.catch((error: any) => error.statusCode), 503)
})

/** How many connections run `handleGap` at a time. */
const GAP_SLOTS = 50

test('a join that may have missed a revocation does not wait for handleGap', async (t, clock) => {
  const reloaded = gate()
  let reloading = 0
  const watch = procedure.join({ handler: (_input, { revokeOn }) => revokeOn('access') })
  const network = new MemoryNetwork()
  const { server, peer, websock } = await start(t, { watch }, {
    websock: { engine: network.createEngine() },
    handler: {
      init (_args, ws) {
        ws.subscribe('news')
        return ws.ok({})
      },
      async handleGap () {
        reloading++
        await reloaded.opened
      }
    }
  })
  for (let count = 1; count < GAP_SLOTS; count++) await connectPeer(t, server)
  await clock.runUntil(() => websock.ready())
  await peer.enter('watch', 1)

  network.goDown()
  network.goUp()
  await until(() => reloading === GAP_SLOTS)
  t.equal(websock.stats().subscriptions, GAP_SLOTS, 'the join has ended')
  reloaded.open()
  t.strictSame(await peer.rest(), ['1 ended 503'])
})
