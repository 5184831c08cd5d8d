// The example chat on a node where some subscription is always in flight.
import t, { type Test } from 'tap'
import { natsEngine } from '../../src/engines/nats-engine.ts'
import { startRedis } from '../helpers/brokers.ts'
import { natsHarness, openNats } from '../helpers/brokers/engines.ts'
import { connectAdmin } from '../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../helpers/browser.ts'
import { loadExample } from '../helpers/built.ts'
import { connect, type Client } from '../helpers/client.ts'
import { apiOf, openClient } from '../helpers/client/open-client.ts'
import { loadPlugin } from '../helpers/example/plugins.ts'
import { startBusyNode, type BusyNode } from '../helpers/pubsub/busy-node.ts'
import type { App } from '../helpers/server.ts'
import { gate, turns, until } from '../helpers/until.ts'

const REDIS = { skip: skipWithout('redis-server') }
const NATS = { skip: skipWithout('nats-server') }

void t.test('on Redis, the chat acknowledges only what is published', { ...REDIS }, async (t) => {
  const { port } = await startRedis(t)
  const node = await startBusyNode(t, port, (app) => app.register(loadPlugin('chat/chat')))
  const ann = await enter(t, node)
  const waits = t.capture(node.app.websock, 'engineReady', node.app.websock.engineReady)
  t.equal(await say(ann, 'one'), 'acknowledged')
  t.strictSame(waits.args()[0], [{ timeoutMs: 200 }], 'it tries a short wait first')

  const admin = await connectAdmin(t, port)
  await admin.ask('ACL', 'SETUSER', 'default', '-publish')
  await until(() => node.logs.some(({ msg }) => msg.startsWith('the broker refuses publications')))
  // Redis would store the message, and confirm its retry without publishing it.
  t.equal(await say(ann, 'two'), 1013)
})

void t.test('on NATS, both chats acknowledge only what is published', { ...NATS }, async (t) => {
  const nats = await natsHarness(t)
  const createEngine = async (port: number) => natsEngine(await openNats(t, port))
  const node = await startBusyNode(t, nats.port, addChats, { createEngine })
  const ann = await enter(t, node)
  const bob = apiOf(openClient(t, node.url('/ws/rooms')))
  t.equal(await say(ann, 'one'), 'acknowledged')
  await t.resolves(bob.say({ room: 'lobby', text: 'one' }))

  await nats.freezeBroker!()
  const [outcome] = await Promise.all([
    say(ann, 'two'),
    t.rejects(bob.say({ room: 'lobby', text: 'two' }), { code: 'SERVICE_UNAVAILABLE' })
  ])
  t.equal(outcome, 1013)
  await nats.thawBroker!()
})

void t.test('on NATS, a message that a dead link has lost is sent again', {
  ...NATS
}, async (t) => {
  const nats = await natsHarness(t)
  const createEngine = async (port: number) => natsEngine(await openNats(t, port))
  const node = await startBusyNode(t, nats.port, addChats, { createEngine })
  const reader = await enter(t, await startBusyNode(t, nats.port, addChats, { createEngine }))
  const { websock } = node.app
  const { broadcast } = websock
  // A stall of the test must not make the node look idle.
  t.capture(websock, 'ready', () => false)
  // The link fails after the chat has found the broker healthy, and then recovers.
  const failing = t.capture(websock, 'broadcast', (...args: Parameters<typeof broadcast>) => {
    failing.restore()
    node.link.cut()
    return broadcast(...args)
  })
  t.equal(await say(await enter(t, node), 'one'), 1013)

  await until(() => websock.engineReady({ timeoutMs: 200 }))
  t.equal(await say(await enter(t, node, 'other'), 'one'), 'acknowledged', 'not a retry')
  const ann = await enter(t, node)
  t.equal(await say(ann, 'one'), 'acknowledged')
  t.equal(await say(await enter(t, node), 'one'), 'acknowledged', 'a further retry')
  t.equal(await say(ann, 'two'), 'acknowledged')
  await until(() => refsOf(reader).includes('two'))
  t.strictSame(refsOf(reader), ['one', 'two'])
})

void t.test('on NATS, messages with the same ref reach different rooms', { ...NATS }, async (t) => {
  const nats = await natsHarness(t)
  const createEngine = async (port: number) => natsEngine(await openNats(t, port))
  const node = await startBusyNode(t, nats.port, addChats, { createEngine })
  const [inLobby, inOther] = [await enter(t, node), await enter(t, node, 'other')]
  const check = gate()
  t.capture(node.app.websock, 'ready', () => false)
  // The second wait is the check after the first broadcast.
  let waits = 0
  t.capture(node.app.websock, 'engineReady', async () => {
    if (++waits === 2) await check.opened
    return true
  })
  const first = say(inLobby, 'shared')
  await until(() => waits === 2)
  const second = say(inOther, 'shared')
  await until(() => waits > 2)
  check.open()
  t.strictSame(await Promise.all([first, second]), ['acknowledged', 'acknowledged'])

  await say(inOther, 'last')
  await until(() => refsOf(inOther).includes('last'))
  t.strictSame(refsOf(inOther), ['shared', 'last'])
})

void t.test('a retry that overlaps a failing attempt is not acknowledged', async (t) => {
  const { broadcastAndConfirm } = loadExample('chat/broker')
  const outage = gate()
  const websock = { engineReady: async () => true, ready: () => false, lostPublications: 0 }
  const first = broadcastAndConfirm(websock, 'lobby', ['ann', 'overlap'], async () => {
    websock.lostPublications++
    websock.engineReady = () => outage.opened.then(() => true)
    return ''
  })
  await turns()
  websock.engineReady = async () => true
  const retry = broadcastAndConfirm(websock, 'lobby', ['ann', 'overlap'], async () => '')
  await turns()
  outage.open()
  t.strictSame(await Promise.all([first, retry]), [false, false])
})

async function addChats (app: App): Promise<void> {
  await app.register(loadPlugin('chat/chat'))
  await app.register(loadPlugin('chat/rooms'), { hasHistory: false })
}

async function enter (t: Test, node: BusyNode, room = 'lobby'): Promise<Client> {
  const client = await connect(t, node.url(`/ws/chat/${room}?nick=ann`))
  await client.next()
  return client
}

/** The refs of the chat messages that a client has received. */
function refsOf (client: Client): string[] {
  const messages = client.received.map((text) => JSON.parse(String(text)))
  return messages.filter(({ event }) => event === 'said').map(({ ref }) => ref)
}

/** Resolves with the close code if the message is not acknowledged. */
async function say (client: Client, ref: string): Promise<'acknowledged' | number> {
  client.send({ event: 'say', text: 'hello', ref })
  const isAcknowledged = () => client.received.includes(JSON.stringify({ ref }))
  await until(() => isAcknowledged() || client.socket.readyState === client.socket.CLOSED)
  return isAcknowledged() ? 'acknowledged' : (await client.closed).code
}
