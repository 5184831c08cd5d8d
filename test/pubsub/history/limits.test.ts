// Both sides of each limit and timeout of a topic with history.
import t from 'tap'
import { createCaller, createProcedure, topic, type Keep } from '../../../src/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { connect } from '../../helpers/client.ts'
import { test } from '../../helpers/frozen-clock.ts'
import { ForgetfulLog } from '../../helpers/pubsub/forgetful-log.ts'
import {
  logsMatching, readHistory, startMemoryNode, startNode
} from '../../helpers/pubsub/kept-nodes.ts'
import { room, send, startRooms, type Said } from '../../helpers/pubsub/kept-rooms.ts'
import type { App, Teardown } from '../../helpers/server.ts'
import { turns, until } from '../../helpers/until.ts'

const MINUTE = 60_000
const WEEK = 7 * 24 * 60 * MINUTE
const MIB = 1024 * 1024
const INVALID = { code: 'FST_WEBSOCK_INVALID_OPTION' }
/** On the frozen clock, a drain always lasts until its timeout. */
const SHORT_DRAIN = { drain: { timeoutMs: 10 } }
const SAID: Said = { event: 'said', n: 1 }

function countOpening ({ websock }: App): number | undefined {
  return websock.stats().routes['/rooms/:room']?.connections.opening
}

/** Starts a node without an engine, whose route `/news` follows a topic with this `keep`. */
async function startNews (t: Teardown, keep: Keep) {
  const news = topic('news', { keep })
  const node = await startRooms(t, SHORT_DRAIN, (app) => {
    app.get('/news', {
      schema: { websocket: { send } },
      websocketHandler: { async init (_args, ws) { await ws.follow(news, '', { last: 1 }) } }
    })
  })
  const { websock } = node.app
  const broadcast = (id?: number) => websock.broadcast(news, SAID, { id })
  return { ...node, websock, news, broadcast }
}

void t.test('keep has a range of 1 to 65,536 messages and 1 ms to 1 week', async (t) => {
  const { app } = await startRooms(t)
  const use = (keep: object) =>
    app.websock.broadcast(topic(JSON.stringify(keep), { keep: keep as Keep }), SAID)
  for (const keep of [{ messages: 1, ms: 1 }, { messages: 65_536, ms: WEEK }]) {
    t.match(await use(keep), /^[\w.-]{1,64}$/, 'the position is short and URL-safe')
  }
  for (const messages of [undefined, 0, 1.5, 65_537]) {
    t.throws(() => use({ messages, ms: 1 }), INVALID, `${messages} messages`)
  }
  for (const ms of [undefined, 0, 1.5, WEEK + 1]) {
    t.throws(() => use({ messages: 1, ms }), INVALID, `${ms} ms`)
  }
})

void t.test('keep.field replaces `position` as the reserved field', async (t) => {
  const { websock, news, url } = await startNews(t, { messages: 1, ms: WEEK, field: 'cursor' })
  t.throws(() => websock.broadcast(news, { cursor: 'mine' }), { code: 'FST_WEBSOCK_UNSENDABLE' })
  const cursor = await websock.broadcast(news, { position: 'mine' })
  const client = await connect(t, url('/news'))
  t.strictSame(await client.nextJson(), { position: 'mine', cursor })
})

const SMALL = { messages: 1, ms: 1_000 }
const LARGE = { messages: 3, ms: WEEK }

for (const [order, keeps] of [['first', [LARGE, SMALL]], ['last', [SMALL, LARGE]]] as const) {
  test(`the larger keep applies for a whole week if it is used ${order}`, async (t, clock) => {
    const { app } = await startRooms(t, SHORT_DRAIN)
    for (const keep of [...keeps, ...keeps]) await app.websock.broadcast(topic('a', { keep }), SAID)
    await clock.stall(WEEK)
    t.equal(app.websock.stats().kept.messages, 3)
    await clock.advance(10_000)
    t.equal(app.websock.stats().kept.messages, 0)
  })
}

void t.test('maxKeptBytes counts bytes, in small and in large messages', async (t) => {
  for (const length of [250, 10_000]) {
    const text = '€'.repeat(length)
    const { app } = await startRooms(t, { maxKeptBytes: 10 * Buffer.byteLength(text) })
    for (const n of countUp(20)) await app.websock.broadcast(room('many'), { ...SAID, n, text })
    const { messages } = app.websock.stats().kept
    t.ok(messages >= 5 && messages < 10, `${messages} messages of ${length} characters`)
  }
})

void t.test('an id may have 128 characters of any size, and the last one counts', async (t) => {
  const { broadcastOnce } = await startRooms(t)
  const prefix = '€'.repeat(127)
  t.not(await broadcastOnce(1, `${prefix}a`), await broadcastOnce(1, `${prefix}b`))
  t.not(await broadcastOnce(1, [prefix, 'a']), await broadcastOnce(1, [prefix, 'b']))
})

void t.test('an array that starts with undefined is no id', async (t) => {
  const { broadcastOnce } = await startRooms(t)
  t.not(await broadcastOnce(1, [undefined, 'a']), await broadcastOnce(1, [undefined, 'a']))
})

for (const [ms, rememberedMs] of [[1, 2 * MINUTE], [WEEK, WEEK]] as const) {
  test(`with a keep.ms of ${ms}, an id lasts ${rememberedMs} ms`, async (t, clock) => {
    const { broadcast } = await startNews(t, { messages: 1, ms })
    const position = await broadcast(1)
    await clock.stall(rememberedMs)
    t.equal(await broadcast(1), position)
    await clock.advance(1)
    t.not(await broadcast(1), position)
  })
}

test('the newest keep.messages ids outlast two minutes', async (t, clock) => {
  const { broadcast } = await startNews(t, { messages: 1_100, ms: WEEK })
  const positions = await Promise.all(countUp(1_101).map(broadcast))
  await clock.stall(3 * MINUTE)
  t.equal(await broadcast(1), positions[1])
  t.not(await broadcast(0), positions[0])
})

test('a broadcast waits 8 s for a connected broker', async (t, clock) => {
  const node = await startMemoryNode(t, SHORT_DRAIN)
  node.log.appendOnce = () => new Promise(() => {})
  const result = node.broadcastOnce(1)
  t.equal(await clock.runUntilSettled(result), 8_000)
  t.equal(await result, undefined)
})

test('a message is buffered for all of keep.ms, and can then be retried', async (t, clock) => {
  const { app, network, stats } = await startMemoryNode(t, SHORT_DRAIN)
  const news = topic('news', { keep: { messages: 1, ms: WEEK } })
  network.goDown()
  void app.websock.broadcast(news, SAID)
  await clock.stall(WEEK - 1)
  t.hasStrict(stats(), { held: 1, lost: 0 })
  await clock.advance(500)
  t.hasStrict(stats(), { held: 0, lost: 1 })
  network.goUp()
  t.type(await app.websock.broadcast(news, SAID), 'string')
})

test('an append with an id fails after 5 s, and is dropped after 60 s', async (t, clock) => {
  const { app, network, stats } = await startMemoryNode(t, SHORT_DRAIN)
  network.goDown()
  const news = topic('news', { keep: { messages: 1, ms: WEEK } })
  const say = createProcedure().mutation({
    async handler (_input, call) { await call.append(news, SAID, { id: 1 }) }
  })
  const failed = t.rejects(createCaller({ say }, { server: app }).say(), {
    code: 'FST_WEBSOCK_UNCONFIRMED'
  })
  t.equal(await clock.runUntilSettled(failed), 5_000)
  t.equal(await clock.runUntil(() => stats().lost === 1), MINUTE - 5_000)
})

test('the buffer counts 400 extra bytes per message, and frees them again', async (t) => {
  const { log, network, stats, broadcastOnce } = await startMemoryNode(t, SHORT_DRAIN)
  const text = '€'.repeat(10_000)
  await Promise.all(countUp(100).map(() => broadcastOnce(1, undefined, text)))
  const { entries: [entry] } = await log.read('k:room a', undefined, 1)
  const capacity = Math.floor(16 * MIB / (entry!.payload.length + 400))
  network.goDown()
  for (let count = 0; count <= capacity; count++) void broadcastOnce(1, undefined, text)
  t.hasStrict(stats(), { held: capacity, lost: 1 })
})

test('app.close() waits 5 s for a buffered message', async (t, clock) => {
  const node = await startMemoryNode(t, SHORT_DRAIN)
  node.network.goDown()
  void node.broadcastOnce(1)
  const closed = node.app.close()
  t.equal(await clock.runUntil(() => node.stats().lost === 1), SHORT_DRAIN.drain.timeoutMs + 5_000)
  await clock.runUntil(() => !node.app.server.listening)
  await closed
  t.hasStrict(logsMatching(node, /^kept messages are lost/)[0], { level: 50, lost: 1 })
})

test('following waits 2 s for a broker that is unavailable', async (t, clock) => {
  const { app, network, url } = await startMemoryNode(t, SHORT_DRAIN)
  network.goDown()
  const client = await connect(t, url('/rooms/a'))
  t.equal(await clock.runUntil(() => countOpening(app) === 0), 2_000)
  t.strictSame(await client.closed, { code: 1013, reason: 'broker away' })
})

test('following waits 5 s for a broker that responds slowly', async (t, clock) => {
  const { app, log, url, emit } = await startMemoryNode(t, SHORT_DRAIN)
  const [since] = await emit('a', ...countUp(10))
  const { read } = log
  log.read = async (name, after) => {
    await new Promise((resolve) => { setTimeout(resolve, 900) })
    return read(name, after, 1)
  }
  const client = await connect(t, url(`/rooms/a?since=${since}`))
  t.equal(await clock.runUntil(() => countOpening(app) === 0), 5_000)
  t.strictSame(await client.closed, { code: 1013, reason: 'broker away' })
})

test('a node looks for losses in the 10,000 topics that it has used last', async (t) => {
  const log = new ForgetfulLog()
  log.drops = 'message'
  const node = await startNode(t, log.engine, SHORT_DRAIN)
  for (const id of [...countUp(10_000), 0, 10_000]) {
    void node.app.websock.broadcast(room(`${id}`), SAID)
  }
  await turns()
  const checked = new Set<string>()
  log.read = async (name, after = '') => {
    checked.add(name)
    return { newest: after, entries: [] }
  }
  log.network.goDown()
  log.network.goUp()
  await until(() => checked.has('k:room 10000'))
  await turns()
  t.equal(checked.size, 10_000)
  t.equal(checked.has('k:room 1'), false)
})

test('without appendOnce, a broadcast waits for as long as the log does', async (t, clock) => {
  const log = new ForgetfulLog()
  log.append = () => new Promise((resolve) => { setTimeout(resolve, 20_000, '2') })
  const node = await startNode(t, log.engine, SHORT_DRAIN)
  const result = node.broadcastOnce(1)
  t.equal(await clock.runUntilSettled(result), 20_000)
  t.type(await result, 'string')
})

test('without appendOnce, 16 MiB wait for the first connection', async (t) => {
  const log = new ForgetfulLog()
  log.network.goDown()
  const node = await startRooms(t, { engine: log.engine })
  for (const n of countUp(17)) void node.broadcastOnce(n, undefined, 'x'.repeat(1_000_000))
  t.hasStrict(node.app.websock.stats().kept, { held: 16, lost: 1 })
})

void t.test('a message must leave room for its position in the payload limit', async (t) => {
  const { log, broadcastOnce } = await startMemoryNode(t)
  await broadcastOnce(1, undefined, '')
  const { entries: [empty] } = await log.read('k:room a', undefined, 1)
  const text = 'x'.repeat(MIB - 120 - empty!.payload.length)
  t.type(await broadcastOnce(1, undefined, text), 'string')
  t.throws(() => broadcastOnce(1, undefined, `${text}x`), { code: 'FST_WEBSOCK_UNSENDABLE' })
})

void t.test('`last` replays at most keep.messages, even if the log has more', async (t) => {
  const node = await startNode(t, new ForgetfulLog().engine)
  await node.emit('a', ...countUp(15))
  t.strictSame(await readHistory(t, node), countUp(15).slice(5))
})
