import { writeFile } from 'node:fs/promises'
import { setTimeout as later } from 'node:timers/promises'
import t from 'tap'
import { natsEngine, type NatsEngineOptions } from '../../../src/engines/nats-engine.ts'
import { EngineNode } from '../../../src/testing/engines/node.ts'
import { findFreePort, startNats } from '../../helpers/brokers.ts'
import {
  assertComesBack, assertSentOnce, DOWN, forkEngines, natsHarness, openNats, runConformance,
  startEngine
} from '../../helpers/brokers/engines.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { ready, startNode } from '../../helpers/pubsub/cluster.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { UNTIMED_CASES } from '../frozen-broker.ts'
import { startConfigured, untilStatus } from './server.ts'

const skip = skipWithout('nats-server')
// Each test has its own broker, and mostly waits.
t.jobs = 4

void t.test('natsEngine conforms', { skip }, async (t) => {
  const harness = await natsHarness(t)
  const engineProcess = forkEngines(t, 'nats', harness.port)
  runConformance(t, { ...harness, engineProcess }, UNTIMED_CASES)
})

void t.test('a stopped engine leaves the connection open and clean', { skip }, async (t) => {
  const cluster = ['--cluster_name', 'one', '--cluster', `nats://127.0.0.1:${await findFreePort()}`]
  const connection = await openNats(t, (await startNats(t, cluster)).port)
  const received: string[] = []
  connection.subscribe('mine', {
    callback: (_error, message) => { received.push(message.string()) }
  })
  const node = await startEngine(t, natsEngine(connection))
  await node.subscribe('topic')
  await node.stop()
  const stoppedEarly = new EngineNode(natsEngine(connection))
  await Promise.all([stoppedEarly.engine.start(stoppedEarly), stoppedEarly.stop()])
  connection.publish('mine', 'still')
  await connection.flush()
  t.strictSame(received, ['still'])
  t.notOk(connection.isClosed())
  // Internals, because the client does not show its status listeners and subscriptions.
  const { protocol: { listeners, subscriptions } } = connection as unknown as {
    protocol: { listeners: unknown[], subscriptions: { size(): number } }
  }
  t.strictSame([listeners.length, subscriptions.size()], [0, 1])
})

void t.test('an engine that starts during an outage is up after it', { skip }, async (t) => {
  const broker = await startNats(t)
  const connection = await openNats(t, broker.port)
  const statuses = connection.status()
  await broker.kill()
  for await (const { type } of statuses) if (type === 'disconnect') break
  const node = new EngineNode(natsEngine(connection))
  t.teardown(() => node.stop())
  await node.engine.start(node)
  await t.rejects(node.publish('topic', 1), DOWN)
  t.strictSame(node.turns, [])
  await broker.start()
  await node.isUp()
  await node.publish('topic', 1)
  t.strictSame(node.turns, ['up'])
})

void t.test('an engine is down when its connection is closed', { skip }, async (t) => {
  const connection = await openNats(t, (await startNats(t)).port)
  const node = await startEngine(t, natsEngine(connection))
  await node.subscribe('topic')
  await connection.close()
  await node.until(() => node.turns.length > 1, 'down')
  t.strictSame(node.turns, ['up', 'down'])
  await t.rejects(node.publish('topic', 1), DOWN)
})

for (const limit of [{}, { maxReconnectAttempts: 1 }, { reconnect: false }]) {
  void t.test(`a connection with ${JSON.stringify(limit)} never gives up`, { skip }, async (t) => {
    const broker = await startNats(t)
    const connection = await openNats(t, broker.port, limit)
    const node = await startEngine(t, natsEngine(connection))
    await broker.kill()
    await assertComesBack(t, node, async () => {
      // The client's default is ten attempts.
      await untilStatus(connection, 'reconnecting', 12)
      await broker.start()
    })
  })
}

void t.test('a publication is not resent after a reconnect', { skip }, async (t) => {
  const { port } = await startNats(t)
  const proxy = await startProxy(t, port)
  const near = await openNats(t, port)
  const far = await openNats(t, proxy.port, { ignoreClusterUpdates: true })
  const nodes = [await startEngine(t, natsEngine(near)), await startEngine(t, natsEngine(far))]
  await assertSentOnce(t, nodes[0]!, nodes[1]!, proxy)
})

void t.test('engines with different prefixes are isolated', { skip }, async (t) => {
  const connection = await openNats(t, (await startNats(t)).port)
  const subjects: string[] = []
  connection.subscribe('>', { callback: (_error, message) => { subjects.push(message.subject) } })
  const node = await startEngine(t, natsEngine(connection))
  const apart = await startEngine(t, natsEngine(connection, { prefix: 'apart.from' }))
  for (const each of [node, apart]) await each.subscribe('room 5')
  await node.publish('room 5', 1)
  await apart.publish('room 5', 2)
  await apart.publish('日'.repeat(1040), 3)
  await connection.flush()
  t.strictSame([node.numbers, apart.numbers], [[1], [2]])
  const hashed = /^apart\.from\.sha256\.[0-9a-f]{64}$/
  t.match(subjects, ['websock.room%205', 'apart.from.room%205', hashed])
})

void t.test('natsEngine throws for an invalid connection or option', async (t) => {
  const connection = { publish () {}, subscribe () {}, flush () {}, status () {} }
  for (const [code, message, given, options] of [
    ['INVALID_CLIENT', /a connection of `@nats-io\/transport-node`, got undefined/, undefined],
    ['INVALID_CLIENT', /got Promise/, Promise.resolve(connection)],
    [
      'INVALID_OPTION', /`prefix` of natsEngine must be a string of at most 128 letters, .* 'a b'/,
      connection, { prefix: 'a b' }
    ],
    ...['', 'a.', '.a', 'a..b', 'a.*', '>', 'x'.repeat(129), 5].map((prefix) =>
      ['INVALID_OPTION', /`prefix`/, connection, { prefix }] as const),
    ['UNKNOWN_OPTION', /`sharded` of natsEngine. Known are: prefix/, connection, { sharded: true }]
  ] as const) {
    const create = () => natsEngine(given as never, options as NatsEngineOptions)
    t.throws(create, { code: `FST_WEBSOCK_${code}`, message })
  }
})

void t.test('a topic above `max_subscriptions` waits for a free slot', { skip }, async (t) => {
  // Each connection subscribes to presence, the topic of its node, and three topics.
  const { port } = await startConfigured(t, 'max_subscriptions: 5')
  const node = await startNode(t, natsEngine(await openNats(t, port)))
  const other = await startNode(t, natsEngine(await openNats(t, port)))
  const gaps: string[] = []
  const listenerOf = (topic: string) => ({ handleGap: () => { gaps.push(topic) } })
  const { websock } = node.app
  const two = listenerOf('two')
  websock.subscribe('one', listenerOf('one'))
  websock.subscribe('two', two)
  websock.subscribe('three', listenerOf('three'))
  await ready(node, other)
  websock.subscribe('four', listenerOf('four'))
  const rejections = () => node.logs.filter(({ msg }) => /cannot be subscribed/.test(msg))
  await until(() => rejections().length > 0, 'a log entry')
  t.notOk(websock.ready())
  t.match(rejections(), [{ topic: 't:four', err: { message: /max_subscriptions/ } }])
  websock.unsubscribe('two', two)
  t.equal(await websock.subscriptionReady('four'), true)
  await until(() => gaps.length > 0, 'a gap')
  await ready(node)
  t.strictSame(gaps, ['four'])
  const received: unknown[] = []
  websock.subscribe('four', { handleInfo: (info) => { received.push(info) } })
  other.app.websock.publish('four', 'hello')
  await until(() => received.length === 1, 'a publication')
})

void t.test('the `max_payload` of a restarted server applies', { skip }, async (t) => {
  const broker = await startConfigured(t, 'max_payload: 1048576')
  const node = await startNode(t, natsEngine(await openNats(t, broker.port)))
  await ready(node)
  const publish = () => node.app.websock.publish('topic', 'x'.repeat(600_000))
  publish()
  await writeFile(`${broker.folder}/server.conf`, 'max_payload: 524288')
  await broker.restart()
  const connects = () => node.logs.filter(({ msg }) => msg === 'the engine is connected')
  await until(() => connects().length === 2, 'connected again')
  t.throws(publish, { code: 'FST_WEBSOCK_UNSENDABLE', message: /524288/ })
  await ready(node)
})

void t.test('the engine is down while its password is rejected', { skip }, async (t) => {
  const withPassword = (password: string) => `authorization: { user: u, password: ${password} }`
  const broker = await startConfigured(t, withPassword('before'))
  const connection = await openNats(t, broker.port, { user: 'u', pass: 'before' })
  const node = await startEngine(t, natsEngine(connection))
  await node.subscribe('topic')
  const change = async (password: string): Promise<void> => {
    await writeFile(`${broker.folder}/server.conf`, withPassword(password))
    await broker.reload(/Reloaded server configuration/)
  }
  await change('after')
  await assertComesBack(t, node, async () => {
    // By default the client gives up after two rejections.
    await untilStatus(connection, 'error', 3)
    await change('before')
  })
})

void t.test('lame duck mode causes one reconnect to another server', { skip }, async (t) => {
  const lameDuck = 'lame_duck_duration: "30s", lame_duck_grace_period: "100ms", cluster: '
  const [route, other] = [await findFreePort(), await findFreePort()]
  const one = await startConfigured(t, `${lameDuck} { name: pair, listen: "127.0.0.1:${route}" }`)
  const two = await startConfigured(t, `${lameDuck} { name: pair, listen: "127.0.0.1:${other}", ` +
    `routes: ["nats://127.0.0.1:${route}"] }`)
  const servers = [one, two].map(({ port }) => `127.0.0.1:${port}`)
  const moving = await openNats(t, one.port, { servers, noRandomize: true })
  const node = await startEngine(t, natsEngine(moving))
  const staying = await startEngine(t, natsEngine(await openNats(t, two.port)))
  await node.subscribe('topic')
  await publishUntilReceived(staying, node, 1)
  one.signal('SIGUSR2')
  await node.isUp(1)
  await node.subscribe('topic')
  await publishUntilReceived(staying, node, 2)
  t.strictSame([node.turns, staying.turns], [['up', 'down', 'up'], ['up']])
})

void t.test('with `noEcho`, nodes still receive each other', { skip }, async (t) => {
  const { port } = await startNats(t)
  const nodes = [
    await startEngine(t, natsEngine(await openNats(t, port, { noEcho: true }))),
    await startEngine(t, natsEngine(await openNats(t, port, { noEcho: true })))
  ]
  for (const node of nodes) await node.subscribe('topic')
  for (const [i, node] of nodes.entries()) await node.publish('topic', i)
  for (const node of nodes) await node.receives(1)
  t.strictSame(nodes.map(({ numbers }) => numbers), [[1], [0]])
  t.strictSame(nodes.map(({ turns }) => turns), [['up'], ['up']])
})

/** The latency between the two servers. */
const DELAY_MS = 40
const ROUNDS = 10
const PUBLICATIONS = 20

void t.test('in a cluster, subscribe resolves once the other server has the subscription', {
  skip
}, async (t) => {
  const [subscriber, publisher] = await startPair(t)
  await untilConnected(publisher, subscriber)
  for (let round = 0; round < ROUNDS; round++) {
    const topics = [`one ${round}`, `two ${round}`]
    await Promise.all(topics.map((topic) => subscriber.subscribe(topic)))
    await Promise.all(topics.flatMap((topic) =>
      Array.from({ length: PUBLICATIONS }, (_, n) => publisher.publish(topic, n))))
  }
  await publisher.publish(`one ${ROUNDS - 1}`, 255)
  await subscriber.until(() => subscriber.numbers.includes(255), 'the last publication')
  const received = subscriber.topics.filter((topic) => topic !== 'first')
  t.equal(received.length, 2 * ROUNDS * PUBLICATIONS + 1)
})

/** Publishes until `to` receives it: nothing signals when the servers have formed a cluster. */
async function publishUntilReceived (from: EngineNode, to: EngineNode, n: number): Promise<void> {
  const timer = setInterval(() => { from.publish('topic', n).catch(() => {}) }, 20)
  try {
    await to.until(() => to.numbers.includes(n), `publication ${n}`)
  } finally {
    clearInterval(timer)
  }
}

/** Starts an engine on each of two servers of a cluster, with a slow path between them. */
async function startPair (t: Teardown): Promise<[EngineNode, EngineNode]> {
  const route = await findFreePort()
  const cluster = ['--cluster_name', 'pair', '--cluster']
  const one = await startNats(t, [...cluster, `nats://127.0.0.1:${route}`])
  const proxy = await startProxy(t, route)
  proxy.delayMs = DELAY_MS
  const two = await startNats(t, [
    ...cluster, `nats://127.0.0.1:${await findFreePort()}`,
    '--routes', `nats://127.0.0.1:${proxy.port}`
  ])
  const start = async (port: number): Promise<EngineNode> =>
    startEngine(t, natsEngine(await openNats(t, port, { ignoreClusterUpdates: true })))
  return [await start(one.port), await start(two.port)]
}

/** Publishes until both the servers and the engines have discovered each other. */
async function untilConnected (publisher: EngineNode, subscriber: EngineNode): Promise<void> {
  await publisher.subscribe('back')
  await subscriber.subscribe('first')
  const arrived = subscriber.receives(1)
  while (subscriber.received.length === 0) {
    await publisher.publish('first', 0)
    await Promise.race([arrived, later(10)])
  }
  await subscriber.subscribe('second')
  await subscriber.publish('back', 0)
  await publisher.receives(1)
  await publisher.publish('first', 1)
  await subscriber.until(() => subscriber.numbers.includes(1), 'its answer')
}
