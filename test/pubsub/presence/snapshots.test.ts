import Fastify from 'fastify'
import t from 'tap'
import websock, { type Engine } from '../../../src/index.ts'
import { NODE } from '../../../src/server/pubsub/broker/envelope.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { startPresenceNode, USERS } from '../../helpers/pubsub/presence-node.ts'
import { startServer } from '../../helpers/server.ts'
import { gate, turns, until } from '../../helpers/until.ts'
import { keysOf, PresenceNetwork } from './network.ts'

/** Starts `a`, on which ann is tracked, and `b`. */
async function startTwo () {
  const network = new PresenceNetwork()
  const a = network.start('a')
  network.start('b')
  a.track('room', 'ann', null, 'a.1')
  await network.pass(1)
  network.parts = []
  return { network, a }
}

const recipientsOf = ({ parts }: PresenceNetwork) =>
  parts.filter(({ message }) => message.type === 'part' && message.part === 0).map(({ to }) => to)

void t.test('only the starting nodes receive a snapshot', async (t) => {
  const { network } = await startTwo()
  const c = network.start('c')
  await network.settle()
  const d = network.start('d')
  await network.settle()
  t.strictSame([keysOf(c), keysOf(d)], [['ann'], ['ann']])
  await network.pass(3)
  t.strictSame(recipientsOf(network), ['c', 'd'])
})

void t.test('requesters share one snapshot if their copies would be too large', async (t) => {
  const { network, a } = await startTwo()
  for (let user = 0; user < 600; user++) a.track('room', `${user}`, 'x'.repeat(8000), 'a.0')
  await network.pass(1)
  const started = [network.start('c'), network.start('d')]
  await network.settle()
  t.strictSame(started.map((node) => keysOf(node).length), [601, 601])
  t.strictSame(network.parts.filter(({ isDirect }) => isDirect), [])
  t.strictSame(recipientsOf(network), ['b', 'c', 'd'])
})

void t.test('deltas that overtake a snapshot are applied after it', async (t) => {
  const { network, a } = await startTwo()
  network.isDelayed = ({ isDirect }) => isDirect
  const c = network.start('c')
  await network.settle()
  a.track('room', 'bob', null, 'a.2')
  await network.settle()
  a.untrack('room', 'ann', 'a.1')
  await network.settle()
  network.isDelayed = () => false
  await network.settle()
  t.strictSame(keysOf(c), ['bob'])
  await network.pass(3)
  t.strictSame(recipientsOf(network), ['c'], 'no second snapshot')
})

void t.test('a snapshot that overtakes a heartbeat causes no leaves', async (t) => {
  const { network, a } = await startTwo()
  network.isDelayed = ({ message }) => message.type === 'ask'
  const c = network.start('c')
  await network.settle()
  network.isDelayed = ({ message, to, isDirect }) =>
    message.type === 'ask' || (to === 'c' && !isDirect)
  a.tick()
  a.track('room', 'bob', null, 'a.2')
  await network.settle()
  network.isDelayed = ({ to, isDirect }) => to === 'c' && !isDirect
  await network.settle()
  t.strictSame(keysOf(c), ['ann', 'bob'])
  network.isDelayed = () => false
  await network.pass(2)
  t.strictSame(network.diffs.flatMap(({ leaves }) => leaves), [])
})

void t.test('a snapshot that arrives after its node has shut down is ignored', async (t) => {
  const { network, a } = await startTwo()
  network.isDelayed = ({ isDirect }) => isDirect
  const c = network.start('c')
  await network.settle()
  a.sayGoodbye()
  await network.settle()
  network.isDelayed = () => false
  await network.settle()
  t.strictSame(recipientsOf(network), ['c'])
  t.strictSame(keysOf(c), [])
})

void t.test('a node whose own topic delivers nothing gets a shared snapshot', async (t) => {
  const { network } = await startTwo()
  network.isLost = ({ isDirect }) => isDirect
  const c = network.start('c')
  await network.settle()
  await network.pass(3)
  t.strictSame(keysOf(c), ['ann'])
})

void t.test('only snapshots are accepted on the topic of a node', async (t) => {
  const { a } = await startTwo()
  t.equal(a.receiveDirect('b', { type: 'bye' }), false)
  t.equal(a.receiveDirect('b', { type: 'part' }), false)
  t.equal(a.stats().nodes, 2)
})

test('a node requests snapshots as soon as its own topic is confirmed', async (t, clock) => {
  const network = new MemoryNetwork()
  const startNode = async (engine: Engine) =>
    (await startServer(t, () => {}, { websock: { engine } })).app.websock
  const first = await startNode(network.createEngine())
  first.track('room', 'ann')
  await clock.runUntil(() => first.ready())

  const confirmed = gate()
  const engine = network.createEngine()
  const second = await startNode({
    ...engine,
    async subscribe (topic) {
      if (topic.startsWith(NODE)) await confirmed.opened
      return engine.subscribe(topic)
    }
  })
  await clock.runUntil(() => second.stats().presence.nodes === 2)
  t.strictSame(second.presence('room'), [])
  confirmed.open()
  await turns()
  t.strictSame(second.presence('room').map(({ key }) => key), ['ann'])
})

void t.test('a node requests snapshots as soon as its own topic is subscribed', async (t) => {
  // Without periodic heartbeats, nothing else can trigger the request.
  t.capture(globalThis, 'setInterval', () => setTimeout(() => {}))
  const network = new MemoryNetwork()
  const running = await startPresenceNode(t, websock, network.createEngine())
  running.trackUsers()

  const app = Fastify()
  t.teardown(() => app.close())
  const engine = network.createEngine()
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = async (topic) => {
    if (topic.startsWith('n:')) {
      await until(() => app.websock.stats().presence.nodes === 2, 'no heartbeat')
    }
    await subscribe(topic)
  }
  await app.register(websock, { engine })
  await app.websock.engineReady()
  t.equal(app.websock.presence('room').length, USERS)
})
