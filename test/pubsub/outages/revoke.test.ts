import type { Test } from 'tap'
import type { Engine } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import { room } from '../../helpers/pubsub/kept-rooms.ts'
import { startServer } from '../../helpers/server.ts'

const UNCONFIRMED = { code: 'FST_WEBSOCK_UNCONFIRMED', message: /try again when it is available/ }
const SAID = { event: 'said', n: 1 } as const

/** Starts a node, and records its publications, except those of presence. */
async function start (t: Test, clock: FrozenClock, { isReady = true } = {}) {
  const network = new MemoryNetwork({ log: true })
  const inner = network.createEngine()
  const broker = { isResponsive: true, topics: [] as string[] }
  const engine: Engine = {
    ...inner,
    publish (topic, payload) {
      if (!broker.isResponsive) return new Promise(() => {})
      if (topic !== 'p') broker.topics.push(topic)
      return inner.publish(topic, payload)
    }
  }
  if (!isReady) network.goDown()
  const { app } = await startServer(t, () => {}, { websock: { engine } })
  if (isReady) await clock.runUntil(() => app.websock.ready())
  return { app, websock: app.websock, network, broker }
}

test('revoke and endJoins wait 5 s for an unresponsive broker', async (t, clock) => {
  const { websock, broker } = await start(t, clock)
  broker.isResponsive = false
  for (const end of [
    () => websock.revoke('a'), () => websock.endJoins('a'), () => websock.endJoins(room('a'))
  ]) {
    const ended = end()
    t.equal(await clock.runUntilSettled(ended), 5_000)
    await t.rejects(ended, UNCONFIRMED)
  }
})

test('revoke waits for the first connection to the broker', async (t, clock) => {
  const { websock, network, broker } = await start(t, clock, { isReady: false })
  const revoked = websock.revoke('a')
  await clock.advance(2_000)
  network.goUp()
  await clock.runUntilSettled(revoked)
  await t.resolves(revoked)
  t.strictSame(broker.topics, ['t:a', 'e:a'])
})

test('revoke rejects if the first connection fails, and is never sent later', async (t, clock) => {
  const { websock, network, broker } = await start(t, clock, { isReady: false })
  await clock.advance(4_000)
  const revoked = websock.revoke('a')
  t.equal(await clock.runUntilSettled(revoked), 1_000)
  await t.rejects(revoked, UNCONFIRMED)
  network.goUp()
  await clock.advance(1_000)
  t.strictSame(broker.topics, [])
})

test('endJoins ends nothing if the earlier messages are not stored in time', async (t, clock) => {
  const { websock, network, broker } = await start(t, clock)
  network.goDown()
  void websock.broadcast(room('a'), SAID)
  const ended = websock.endJoins(room('a'))
  t.equal(await clock.runUntilSettled(ended), 2_000)
  await t.rejects(ended, UNCONFIRMED)
  network.goUp()
  await clock.runUntil(() => websock.stats().kept.held === 0)
  t.strictSame(broker.topics, [], 'not even when they are stored later')
  await websock.endJoins(room('a'))
  t.strictSame(broker.topics, ['e:room a'])
})

test('endJoins waits 5 s for a history that is slower than the broker', async (t, clock) => {
  const inner = new MemoryNetwork({ log: true }).createEngine()
  const hang = (): Promise<never> => new Promise(() => {})
  const engine: Engine = { ...inner, log: { ...inner.log!, append: hang, appendOnce: hang } }
  const { app: { websock } } = await startServer(t, () => {}, { websock: { engine } })
  await clock.runUntil(() => websock.ready())
  void websock.broadcast(room('a'), SAID)
  const ended = websock.endJoins(room('a'))
  t.equal(await clock.runUntilSettled(ended), 5_000)
  await t.rejects(ended, UNCONFIRMED)
})

test('revoke rejects if no time is left to discover the other nodes', async (t, clock) => {
  const { websock, network } = await start(t, clock, { isReady: false })
  const revoked = websock.revoke('a')
  await clock.advance(4_900)
  network.goUp()
  await clock.runUntilSettled(revoked)
  await t.rejects(revoked, UNCONFIRMED)
})

test('app.close() sends an end that was not awaited', async (t, clock) => {
  const { app, websock, broker } = await start(t, clock)
  void websock.broadcast(room('a'), SAID)
  const ended = websock.endJoins(room('a'))
  await clock.runUntilSettled(app.close())
  await t.resolves(ended)
  t.strictSame(broker.topics, ['e:room a'])
})
