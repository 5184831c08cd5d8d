import t, { type Test } from 'tap'
import type { Engine } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { connect } from '../helpers/client.ts'
import { closeFrame, text } from '../helpers/frames.ts'
import { KIB, MIB } from '../helpers/memory.ts'
import {
  falseToken, post, RawConnection, startPolling, TestClock, textsOf, type Answer
} from '../helpers/polling/server.ts'
import {
  echo, startRoute, type Handler, type ServerOptions, type TestServer
} from '../helpers/server.ts'
import { gate, until } from '../helpers/until.ts'

/** A node whose messages to single nodes are passed to `fault` instead of the broker. */
interface Node extends TestServer {
  readonly engine: Engine
  fault: ((payload: Uint8Array) => Promise<void>) | undefined
}

// Each test first waits for its nodes to discover each other, which takes no CPU time.
t.jobs = 4

const handler: Handler = { ...echo, init: (_args, ws) => { ws.subscribe('all') }, handleGap () {} }

async function startNode (
  t: Test, network: MemoryNetwork, options: ServerOptions['websock'] = {}
): Promise<Node> {
  const inner = network.createEngine()
  const faults: Pick<Node, 'fault'> = { fault: undefined }
  const engine: Engine = {
    ...inner,
    publish: (topic, payload) =>
      (topic.startsWith('n:') ? faults.fault?.(payload) : undefined) ??
      inner.publish(topic, payload)
  }
  const server = await startPolling(t, handler, {}, { websock: { ...options, engine } })
  return Object.assign(faults, { engine }, server)
}

async function startPair (t: Test, ownerOptions?: ServerOptions['websock']): Promise<{
  network: MemoryNetwork, owner: Node, other: Node, direct: RawConnection, relayed: RawConnection
}> {
  const network = new MemoryNetwork()
  const [owner, other] = await Promise.all([
    startNode(t, network, ownerOptions), startNode(t, network)
  ])
  await Promise.all([owner, other].map(({ app }) => app.websock.engineReady()))
  const direct = await RawConnection.open(owner.http('/'))
  return { network, owner, other, direct, relayed: direct.via(other.http('/')) }
}

/** Starts sends of 64 KiB, each with a false token of its own. */
function flood ({ url, token }: RawConnection, count: number): Array<Promise<Answer>> {
  return Array.from({ length: count }, (_, number) =>
    new RawConnection(url, falseToken(token, number)).send(0, Buffer.alloc(64 * KIB)))
}

const responsesOf = ({ app }: TestServer, status: number): number =>
  app.websock.stats().polling?.responses[status] ?? 0

void t.test('any node serves the requests of a connection', async (t) => {
  const { other, relayed } = await startPair(t)
  const poll = relayed.poll(0)
  t.equal((await relayed.send(0, text('one'))).status, 200)
  t.strictSame(textsOf(await poll), ['one'])
  t.equal((await relayed.poll(99)).status, 400)
  t.equal((await post(relayed.url, `poll ${falseToken(relayed.token)} 0`)).status, 410)
  t.equal(other.app.websock.stats().polling?.relayed, 4)
  t.equal((await post(relayed.url, `poll ${falseToken('unknown-node')} 0`)).status, 410)
  t.equal(other.app.websock.stats().polling?.relayed, 4, 'nothing is sent to an unknown node')
})

void t.test('a quiet relayed poll is answered after 3 s', async (t) => {
  const { owner, relayed } = await startPair(t)
  const clock = new TestClock(owner.app)
  const poll = relayed.poll(0)
  await clock.started(3000)
  await clock.pass(3000)
  t.match(await poll, { status: 200, body: { length: 0 } })
})

void t.test('an answer that the broker loses stalls a connection for only 4 s', async (t) => {
  const { owner, other, direct, relayed } = await startPair(t)
  const clock = new TestClock(other.app)
  await direct.send(0, text('one'))
  const lost = gate()
  owner.fault = async () => lost.open()
  const poll = relayed.poll(0)
  await lost.opened
  owner.fault = undefined
  await clock.pass(4000)
  t.equal((await poll).status, 503)
  t.strictSame(textsOf(await relayed.poll(0)), ['one'])
})

void t.test('a connection survives an outage of the broker', async (t) => {
  const { network, other, relayed } = await startPair(t)
  network.goDown()
  t.equal((await relayed.send(0, text('one'))).status, 503)
  t.equal(other.app.websock.lostPublications, 0)
  network.goUp()
  await until(async () => (await relayed.send(0, text('one'))).status === 200)
  t.strictSame(textsOf(await relayed.poll(0)), ['one'])
})

void t.test('an answer that has become too large for the broker is a 503', async (t) => {
  const { owner, relayed } = await startPair(t)
  owner.app.websock.broadcast('all', 'x'.repeat(100 * KIB))
  Object.assign(owner.engine, { maxPayloadBytes: 64 * KIB })
  t.equal((await relayed.poll(0)).status, 503)
})

void t.test('a status that no node sends is not passed on from the broker', async (t) => {
  const { owner, relayed } = await startPair(t)
  const { publish } = owner.engine
  owner.engine.publish = (topic, payload) => {
    const changed = Buffer.from(payload).toString('latin1').replace('"status":200', '"status":302')
    return publish(topic, Buffer.from(changed, 'latin1'))
  }
  t.equal((await relayed.send(0, text('one'))).status, 410)
})

void t.test('a held poll ends when the owner shuts down', async (t) => {
  const { owner, direct, relayed } = await startPair(t, { drain: { timeoutMs: 60_000 } })
  const clock = new TestClock(owner.app)
  const poll = relayed.poll(0)
  await clock.started(3000)
  const closed = owner.app.close()
  const { body } = await poll
  t.equal(body.readUInt16BE(2), 1012)
  t.equal((await direct.send(0, closeFrame(1012))).status, 200)
  t.equal((await direct.poll(body.length)).status, 410)
  await closed
  await until(async () => (await relayed.poll(body.length)).status === 410)
})

void t.test('relays at most 4 MiB at a time, and polls and small sends still pass', async (t) => {
  const { owner, other, direct, relayed } = await startPair(t)
  const clock = new TestClock(other.app)
  await direct.send(0, text('one'))
  // The broker accepts these requests, but loses them.
  other.fault = async () => {}
  const sends = flood(relayed, 70)
  await until(() => responsesOf(other, 429) === 6)
  other.fault = undefined
  const large = text('x'.repeat(2 * KIB))
  t.equal((await relayed.send(9, large)).status, 429)
  t.equal((await relayed.send(9, text('two'))).status, 200)
  t.strictSame(textsOf(await relayed.poll(0)), ['one', 'two'])
  await clock.pass(4000)
  await Promise.all(sends)
  t.equal(responsesOf(other, 503), 64)
  t.equal((await relayed.send(18, large)).status, 200)
  t.equal(owner.app.websock.connections.size, 1)
})

void t.test('false tokens do not fill the buffer that broadcasts need', async (t) => {
  const { owner, other, relayed } = await startPair(t)
  const clock = new TestClock(other.app)
  const subscriber = await connect(t, owner.url('/'))
  await owner.app.websock.subscriptionReady('all')
  const broker = gate()
  let queuedBytes = 0
  other.fault = (payload) => {
    queuedBytes += payload.length
    return broker.opened
  }
  for (let wave = 1; wave <= 2; wave++) {
    const sends = flood(relayed, 70)
    await until(() =>
      responsesOf(other, 429) + other.app.websock.stats().polling!.relayed === wave * 70)
    await clock.pass(4000)
    await Promise.all(sends)
  }
  t.ok(queuedBytes < 4.1 * MIB, `${queuedBytes} bytes are queued`)
  other.app.websock.broadcast('all', 'hello')
  t.equal(await subscriber.next(), 'hello')
  broker.open()
})

void t.test('repeated polls do not fill that buffer on the owner either', async (t) => {
  const { owner, other, relayed } = await startPair(t)
  owner.app.websock.broadcast('all', 'x'.repeat(200 * KIB))
  const clock = new TestClock(other.app)
  const broker = gate()
  const sizes: number[] = []
  owner.fault = (payload) => {
    sizes.push(payload.length)
    return broker.opened
  }
  for (let count = 1; count <= 30; count++) {
    const poll = relayed.poll(0)
    await until(() => sizes.length >= count)
    await clock.pass(4000)
    await poll
  }
  t.equal(sizes.filter((size) => size > KIB).length, 24, '24 answers of 171 KiB fill 4 MiB')
  broker.open()
})

void t.test('a node without the option answers that the connection is gone', async (t) => {
  const network = new MemoryNetwork()
  const named: Handler = { init: (_args, ws) => ws.push(ws.id, {}) }
  const plain = await startRoute(t, named, {}, { websock: { engine: network.createEngine() } })
  const { app, http } = await startNode(t, network)
  await Promise.all([plain.app.websock.engineReady(), app.websock.engineReady()])
  const id = String(await (await connect(t, plain.url('/'))).next())
  t.equal((await post(http('/'), `poll ${falseToken(id)} 0`)).status, 410)
  t.equal(app.websock.stats().polling?.relayed, 1)
})

void t.test('warns once about several nodes without an engine', async (t) => {
  const [owner, other] = [await startPolling(t), await startPolling(t)]
  const misrouted = (await RawConnection.open(owner.http('/'))).via(other.http('/'))
  t.equal((await misrouted.poll(5)).status, 410)
  t.strictSame(other.logs, [], 'that is normal after a restart')
  await misrouted.poll(0)
  await misrouted.poll(0)
  t.strictSame(other.logs.map(({ msg }) => msg),
    ['long polling on several nodes needs an engine or sticky sessions'])
})
