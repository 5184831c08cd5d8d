import t from 'tap'
import { topic, typed, type Engine, type EngineLog, type Keep } from '../../../src/index.ts'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import {
  logsMatching, readHistory, SkippingClock, startNode
} from '../../helpers/pubsub/kept-nodes.ts'
import {
  readNumbers, join, room, send, startRooms, type Said
} from '../../helpers/pubsub/kept-rooms.ts'
import type { App, Teardown } from '../../helpers/server.ts'

/** Returns an engine whose log ignores the `retention` of `read`, and may hide entry ages. */
function createSimpleEngine (network: MemoryNetwork, { hasAges }: { hasAges: boolean }): Engine {
  const engine = network.createEngine()
  const log = engine.log as EngineLog
  const { read } = log
  log.read = async (name, after, limit) => {
    const { newest, entries } = await read(name, after, limit)
    if (hasAges) return { newest, entries }
    return { newest, entries: entries.map((entry) => ({ ...entry, ageMs: undefined })) }
  }
  return engine
}

const ENGINES: Readonly<Record<string, (network: MemoryNetwork) => Engine>> = {
  'a log with ages': (network) => network.createEngine(),
  'a log without ages': (network) => createSimpleEngine(network, { hasAges: false })
}

// The rooms keep their messages for 60 s.
for (const [name, createEngine] of Object.entries(ENGINES)) {
  /** A message is stored, and read into the cache of another node when it is 40 s old. */
  const startWithCachedMessage = async (t: Teardown) => {
    const clock = new SkippingClock(t)
    const network = new MemoryNetwork({ log: true })
    const node = await startNode(t, createEngine(network))
    const early = await join(t, await startNode(t, createEngine(network)), '/rooms/a')
    await node.emit('a', 1)
    await clock.advance(40_000)
    const numbers = await readHistory(t, node)
    return { clock, node, numbers, positionBefore: early.joined.position }
  }

  void t.test(`${name}: a cached message is not replayed after keep.ms`, async (t) => {
    const { clock, node, numbers } = await startWithCachedMessage(t)
    t.strictSame(numbers, [1])
    await clock.advance(21_000)
    t.strictSame(await readHistory(t, node), [])
  })

  void t.test(`${name}: a client that missed an expired message is not recovered`, async (t) => {
    const { clock, node, positionBefore } = await startWithCachedMessage(t)
    await clock.advance(21_000)
    t.equal((await join(t, node, `/rooms/a?since=${positionBefore}`)).joined.recovered, false)
  })

  void t.test(`${name}: a message is replayed until keep.ms`, async (t) => {
    const { clock, node } = await startWithCachedMessage(t)
    await clock.advance(5_000)
    t.strictSame(await readHistory(t, node), [1])
  })
}

/** `/rooms/:room` is taken, so `/custom` follows "room a" with the `keep` of its query. */
function addCustomRoute (app: App): void {
  app.get('/custom', {
    schema: { querystring: typed<{ messages: string, ms: string }>(), websocket: { send } },
    websocketHandler: {
      async init ({ query }, ws) {
        const keep = { messages: Number(query.messages), ms: Number(query.ms) }
        const followed = await ws.follow(roomWith(keep), '', { last: 100 })
        return ws.push({ event: 'joined', ...followed })
      }
    }
  })
}

function roomWith (keep: Keep) {
  return topic<{ Message: Said }>('room a', { keep })
}

void t.test('live delivery works with a keep.ms of 1', async (t) => {
  const engine = new MemoryNetwork({ log: true }).createEngine()
  const node = await startNode(t, engine, {}, addCustomRoute)
  const follower = await join(t, node, '/custom?messages=1&ms=1')
  const brief = roomWith({ messages: 1, ms: 1 })
  await Promise.all([1, 2, 3].map((n) => node.app.websock.broadcast(brief, { event: 'said', n })))
  t.strictSame(await readNumbers(follower, 3), [1, 2, 3])
})

void t.test('a reduced keep.ms applies after a restart, even if the log ignores it', async (t) => {
  const clock = new SkippingClock(t)
  const network = new MemoryNetwork({ log: true })
  const before = await startNode(t, network.createEngine())
  const weekLong = roomWith({ messages: 10, ms: 604_800_000 })
  await before.app.websock.broadcast(weekLong, { event: 'said', n: 1 })
  await before.app.close()
  await clock.advance(61_000)
  const after = await startNode(t, createSimpleEngine(network, { hasAges: true }))
  t.strictSame(await readHistory(t, after), [])
})

void t.test('a reduced keep.messages applies to a quiet topic after a restart', async (t) => {
  const network = new MemoryNetwork({ log: true })
  const before = await startNode(t, network.createEngine())
  const large = roomWith({ messages: 100, ms: 60_000 })
  const [first] = await Promise.all(countUp(20).map((n) =>
    before.app.websock.broadcast(large, { event: 'said', n })))
  const after = await startNode(t, network.createEngine())
  t.equal((await join(t, after, `/rooms/a?since=${first}`)).joined.recovered, false)
})

void t.test('with two keep values, the larger limits apply to existing followers', async (t) => {
  const clock = new SkippingClock(t)
  const node = await startRooms(t, {}, addCustomRoute)
  await join(t, node, '/custom?messages=2&ms=120000')
  // This uses 10 messages and 60 s.
  await node.emit('a', 1, 2, 3, 4)
  await clock.advance(90_000)
  t.strictSame(await readHistory(t, node), [1, 2, 3, 4])
})

void t.test('two keep values for one topic log one warning', async (t) => {
  const node = await startRooms(t, {}, addCustomRoute)
  await node.emit('a', 1)
  for (const ms of [1_000, 2_000]) await join(t, node, `/custom?messages=500&ms=${ms}`)
  const warnings = logsMatching(node, /different `keep` values/)
  t.equal(warnings.length, 1)
  t.match(warnings[0], { level: 40, topic: 'room a', keep: { messages: 500, ms: 60_000 } })
})

void t.test('a second keep with another field or invalid limits throws', async (t) => {
  const { app: { websock }, emit } = await startRooms(t)
  await emit('a', 1)
  const broadcastWith = (keep: Keep) => websock.broadcast(roomWith(keep), { event: 'said', n: 2 })
  t.throws(() => broadcastWith({ ...room('a').keep, field: 'cursor' }), {
    code: 'FST_WEBSOCK_KEPT_TOPIC', message: /"position" there and "cursor" here/
  })
  t.throws(() => broadcastWith({ messages: 0, ms: 1 }), { code: 'FST_WEBSOCK_INVALID_OPTION' })
})
