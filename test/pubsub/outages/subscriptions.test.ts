import { once } from 'node:events'
import { connect as connectTcp, createServer, type AddressInfo, type Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import type { EngineListener } from '../../../src/index.ts'
import { withBrokerTimeout } from '../../../src/server/scheduling/broker-timeout.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { startEngine } from '../../helpers/brokers/engines.ts'
import { connect } from '../../helpers/client.ts'
import { test, type FrozenClock } from '../../helpers/frozen-clock.ts'
import {
  addressOf, refuseTopics, startNode, watch, type TestNode
} from '../../helpers/pubsub/cluster.ts'
import { turns, until } from '../../helpers/until.ts'

function ready (clock: FrozenClock, ...nodes: TestNode[]): Promise<number> {
  return clock.runUntil(() => nodes.every(({ app }) => app.websock.ready()))
}

test('1,000 rejected topics are logged once, and cause one gap', async (t, clock) => {
  let refuses = true
  const engine = new MemoryNetwork().createEngine()
  const node = await startNode(t, refuseTopics(engine, (topic) => refuses && /^t:room/.test(topic)))
  const { app: { websock }, logs } = node
  const [gaps, other]: [number[], number[]] = [[], []]
  const listener = { handleGap: ({ ms }: { ms: number }) => { gaps.push(ms) } }
  await ready(clock, node)
  for (let n = 0; n < 1_000; n++) websock.subscribe(`room ${n}`, listener)
  websock.subscribe('other', { handleGap: ({ ms }) => { other.push(ms) } })
  const refusals = () => logs.filter(({ msg }) => /cannot be subscribed/.test(msg))
  await until(() => refusals().length > 0, 'a line')
  await websock.subscriptionReady('other')
  t.notOk(websock.ready())
  refuses = false
  t.equal(await ready(clock, node), 1_000, 'they are tried again after a second')
  t.strictSame(gaps, [1_000])
  t.strictSame(other, [], 'a subscriber that missed nothing gets no gap')
  t.equal(refusals().length, 1)
  const again = logs.filter(({ msg }) => msg === 'all topics are subscribed again')
  t.equal(again.length, 1)
  t.equal(again[0]?.['refusals'], 1_000)
})

test('handleGap waits until all topics of the subscriber are resubscribed', async (t, clock) => {
  let refuses = false
  const network = new MemoryNetwork()
  const node = await startNode(t, refuseTopics(network.createEngine(), (topic) =>
    refuses && topic === 't:refused'))
  const { websock } = node.app
  const gaps: string[] = []
  const listen = (name: string, ...topics: string[]): { handleGap: () => void } => {
    const listener = { handleGap: () => { gaps.push(name) } }
    for (const topic of topics) websock.subscribe(topic, listener)
    return listener
  }
  listen('waits', 'refused', 'other')
  const leaver = listen('leaves', 'refused', 'other')
  const joiner = listen('joins', 'other')
  await ready(clock, node)
  refuses = true
  network.goDown()
  network.goUp()
  await turns()
  websock.subscribe('new', joiner)
  await until(() => gaps.length === 1, 'a gap for the listener that began another topic')
  websock.unsubscribe('refused', leaver)
  await until(() => gaps.length === 2, 'a gap for the listener that left the refused topic')
  refuses = false
  await clock.runUntil(() => gaps.length === 3)
  await turns()
  t.strictSame(gaps, ['joins', 'leaves', 'waits'])
})

test('a handleGap that never settles frees its slot after 5 s', async (t, clock) => {
  const network = new MemoryNetwork()
  let notified = 0
  const node = await startNode(t, network.createEngine(), (app) => app.get('/stuck', {
    websocketHandler: {
      init: (_args, ws) => { ws.subscribe('room'); return ws.push('') },
      handleGap: () => { notified++; return new Promise<void>(() => {}) }
    }
  }))
  for (let i = 0; i < 51; i++) await (await connect(t, node.url('/stuck'))).next()
  await ready(clock, node)
  network.goDown()
  network.goUp()
  await until(() => notified === 50)
  t.equal(await clock.runUntil(() => notified === 51), 5_000)
})

test('subscriptionReady waits for the broker, or for the unsubscribe', async (t, clock) => {
  let refuses = true
  const engine = new MemoryNetwork().createEngine()
  const refusing = refuseTopics(engine, (topic) => refuses && topic.startsWith('t:'))
  const node = await startNode(t, refusing, (app) => app.get('/waits', {
    websocketHandler: {
      init: async (_args, ws) => {
        const before = await ws.subscriptionReady('waited for')
        ws.subscribe('waited for')
        const waiting = ws.subscriptionReady('waited for')
        ws.unsubscribe('waited for')
        return ws.push(`${before} ${await waiting}`)
      }
    }
  }))
  const { websock } = node.app
  t.equal(await websock.subscriptionReady('nobody'), false)
  await t.rejects(websock.subscriptionReady(''), { code: 'FST_WEBSOCK_INVALID_TOPIC' })
  t.equal(await (await connect(t, node.url('/waits'))).next(), 'false false')
  const [one, two] = [{}, {}]
  websock.subscribe('one', one)
  websock.subscribe('two', two)
  const waiting = ['one', 'two'].map((topic) => websock.subscriptionReady(topic))
  websock.unsubscribe('two', two)
  t.equal(await waiting[1], false)
  refuses = false
  await ready(clock, node)
  t.equal(await waiting[0], true)
  await clock.runUntilSettled(node.app.close())
  t.equal(await websock.subscriptionReady('one'), false, 'after the end')
  const alone = await startNode(t, undefined)
  alone.app.websock.subscribe('one', one)
  t.equal(await alone.app.websock.subscriptionReady('one'), true)
})

test('a second app cannot use the same engine object', async (t) => {
  const engine = new MemoryNetwork().createEngine()
  await startNode(t, engine)
  await t.rejects(startNode(t, engine), { code: 'FST_WEBSOCK_ENGINE_IN_USE' })
})

test('delivers locally during an outage, and reports a gap afterwards', async (t, clock) => {
  const network = new MemoryNetwork()
  const one = await startNode(t, network.createEngine())
  const two = await startNode(t, network.createEngine())
  const { websock } = one.app
  const [a, b] = [await one.join('r'), await two.join('r')]
  const gaps: number[] = []
  websock.subscribe('r', { handleGap: ({ ms }) => gaps.push(ms) })
  await ready(clock, one, two)
  network.goDown()
  t.notOk(websock.ready())
  for (let n = 0; n < 5; n++) websock.publish('r', `${n}`)
  websock.broadcast('r', 'to sockets')
  t.notOk(websock.ref(addressOf(b)).post('lost'))
  const received = []
  for (let n = 0; n < 6; n++) received.push(await a.next())
  t.strictSame(received.sort(), ['info 0', 'info 1', 'info 2', 'info 3', 'info 4', 'to sockets'])
  t.equal(websock.lostPublications, 7)
  const c = await two.join('while it was gone')
  await clock.advance(1_500)
  network.goUp()
  // No lost publication arrives.
  for (const client of [a, b, c]) t.equal(await client.next(), 'gap')
  t.strictSame(gaps, [1_500])
  await ready(clock, one, two)
  websock.publish('r', 'again')
  websock.publish('while it was gone', 'there, too')
  t.equal(await b.next(), 'info again')
  t.equal(await c.next(), 'info there, too')
  t.match(one.logs.filter(({ engine }) => engine === 'memory'), [
    { msg: 'the engine is connected' },
    { msg: 'the engine is not connected: publications reach this process only' },
    { msg: 'the engine is connected', lost: 7 }
  ])
})

test('a failed subscription is retried, and its subscribers get a gap', async (t, clock) => {
  for (const how of ['refused', 'ended before it is confirmed']) {
    const network = new MemoryNetwork()
    const engine = watch(network.createEngine())
    const { start, subscribe } = engine
    let listener: EngineListener | undefined
    let failures = 0
    engine.start = (given) => start(listener = given)
    engine.subscribe = async (topic) => {
      if (topic !== 't:r' || failures++ > 0) return subscribe(topic)
      if (how === 'refused') throw new Error('not now')
      listener?.dropped(topic)
    }
    const [one, two] = [await startNode(t, engine), await startNode(t, network.createEngine())]
    const [client, other] = [await one.join('r'), await one.join('s')]
    await until(() => failures > 0, how)
    t.notOk(one.app.websock.ready())
    await ready(clock, one, two)
    t.equal(await client.next(), 'gap')
    for (const topic of ['r', 's']) two.app.websock.publish(topic, `to ${topic}`)
    t.equal(await client.next(), 'info to r')
    t.equal(await other.next(), 'info to s', 'no gap for another topic')
  }
})

test('at most 16 MiB of publications wait for an unresponsive broker', async (t) => {
  const { app: { websock } } = await startNode(t, {
    ...new MemoryNetwork().createEngine(),
    start: async (listener) => listener.up(),
    subscribe: async () => {},
    publish: () => new Promise(() => {})
  })
  for (let n = 0; n < 40; n++) websock.publish('r', 'x'.repeat(1024 * 1024 - 100))
  t.equal(websock.lostPublications, 24, '16 MiB are pending, a little of which is presence')
})

test('a partitioned node keeps remote entries until it reconnects', async (t, clock) => {
  const network = new MemoryNetwork()
  const [cutOff, killed] = [network.createEngine(), network.createEngine()]
  const nodes = await Promise.all([network.createEngine(), cutOff, killed].map(async (engine) =>
    startNode(t, engine)))
  const [one, two] = nodes as [TestNode, TestNode]
  const [a, b, c] = await Promise.all(nodes.map(async (node) => node.join('r')))
  await ready(clock, ...nodes)
  const see = async (node: TestNode, keys: string): Promise<void> => until(() =>
    node.app.websock.presence('r').map(({ key }) => key).sort().join(' ') === keys, keys)
  a?.send('track ann')
  b?.send('track bob')
  c?.send('track cat')
  for (const node of nodes) await see(node, 'ann bob cat')
  network.goDown(cutOff)
  network.goDown(killed)
  await clock.advance(3_000)
  await see(one, 'ann bob cat')
  await clock.advance(1_000)
  await see(one, 'ann')
  await see(two, 'ann bob cat')
  a?.send('track amy')
  b?.send('track ben')
  await see(two, 'ann ben bob cat')
  network.goUp(cutOff)
  await clock.advance(5_000)
  for (const node of [one, two]) await see(node, 'amy ann ben bob')
  const changes = (): string[] => b?.received.map(String)
    .filter((text) => /^[+-]/.test(text)).map((text) => text.replace('=null', '')) ?? []
  await until(() => changes().includes('-cat'), 'cat has left')
  t.strictSame(changes().sort(), ['+amy', '+ann', '+ben', '+bob', '+cat', '-cat'])
})

test('ref.ask rejects if the other node is silent, down or unreachable', async (t, clock) => {
  const network = new MemoryNetwork()
  const engine = network.createEngine()
  const [one, two] = [await startNode(t, network.createEngine()), await startNode(t, engine)]
  await ready(clock, one, two)
  const client = await two.join('r')
  const ask = (address: string, timeoutMs?: number): Promise<unknown> =>
    one.app.websock.ref(address).ask({ text: '?' }, timeoutMs === undefined ? {} : { timeoutMs })
  const unanswered = ask('silent.1', 30)
  await clock.runUntilSettled(unanswered)
  await t.rejects(unanswered, { statusCode: 504, message: /30 ms have passed/ })
  const unsendable = one.app.websock.ref(addressOf(client)).ask(() => 1n)
  await t.rejects(unsendable, { code: 'FST_WEBSOCK_UNSENDABLE' })
  const asked = one.app.websock.ref(addressOf(client)).ask((ref) => ref)
  await client.next()
  await engine.stop()
  await clock.runUntilSettled(asked)
  await t.rejects(asked, { message: 'The client did not answer: its node has ended' })
  network.goDown()
  await t.rejects(ask(addressOf(client)), { message: /the engine is not connected/ })
})

test('a node that never sends its snapshot does not block readiness', async (t, clock) => {
  const network = new MemoryNetwork()
  const { engine, received } = await startEngine(t, network.createEngine())
  await engine.subscribe('p')
  const { app } = await startNode(t, network.createEngine())
  await until(() => received.length > 0, 'its first heartbeat')
  const beat = '{"type":"beat","version":7,"size":1,"bytes":40,"hello":false}'
  const sendBeat = () => engine.publish('p', Buffer.from(`\x01\x03\0\x03mum\0${beat}`))
  await sendBeat()
  // Keep sending heartbeats, because a silent node is removed after 3 to 4 s.
  const heartbeats = setInterval(sendBeat, 500)
  t.teardown(() => clearInterval(heartbeats))
  app.websock.subscribe('r', {})
  const subscribed = app.websock.subscriptionReady('r')
  t.equal(await clock.runUntilSettled(subscribed), 3_000)
  t.ok(await subscribed)
  t.ok(app.websock.ready())
  t.equal(app.websock.stats().presence.nodes, 2)
})

void t.test('a response that arrived during a short stall beats the timeout', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const client = connectTcp((server.address() as AddressInfo).port, '127.0.0.1')
  t.teardown(() => client.destroy())
  const [[broker]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
  const response = once(client, 'data')
  // After this, the event loop runs its timers before it reads any socket.
  await turn()

  const deadline = performance.now() + 5
  const result = withBrokerTimeout(
    { backlogMovedAt: -Infinity }, () => deadline, response, () => new Error('timed out')
  )
  ;(broker as Socket).end('response')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  t.equal(String(await result), 'response')
})
