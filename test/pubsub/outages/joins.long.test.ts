import { createClient } from 'redis'
import t from 'tap'
import { WebSocket } from 'ws'
import { connect, createApi, joinRoom } from '../../../src/client/index.ts'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { typed } from '../../../src/index.ts'
import { startNats, startRedis } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { startSentinels } from '../../helpers/brokers/redis-cluster.ts'
import { SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { replace } from '../../helpers/client/simulation.ts'
import { APPENDERS } from '../../helpers/procedures/appenders.ts'
import {
  countHeld, lines, ONE_ROOM, open, startRooms, textsFor, type RoomsSpec
} from '../../helpers/procedures/rooms.ts'
import { brief, connectPeer, procedure, statusError } from '../../helpers/procedures/server.ts'
import { startProxy } from '../../helpers/proxy.ts'
import type { Teardown } from '../../helpers/server.ts'
import { turns, until, watchProcess } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
const UNAVAILABLE = { statusCode: 503, code: 'SERVICE_UNAVAILABLE', message: 'Service Unavailable' }

/** Starts rooms on a Redis that the test can disconnect. */
async function startOnRedis (t: Teardown, spec: RoomsSpec) {
  const redis = await startRedis(t)
  const proxy = await startProxy(t, redis.port)
  const client = createClient({ url: `redis://127.0.0.1:${proxy.port}` }).on('error', () => {})
  const rooms = await startRooms(t, { ...spec, websock: { engine: redisEngine(client) } })
  await rooms.websock.engineReady()
  return {
    ...rooms,
    async goDown () {
      proxy.disconnect()
      await until(() => !rooms.websock.ready())
    },
    async goUp () {
      proxy.reconnect()
      await rooms.websock.engineReady()
    }
  }
}

void t.test('a new join fails in an outage, and an old one ends after it', { skip }, async (t) => {
  const { peer, websock, logs, goDown, goUp } = await startOnRedis(t, {
    handler: { mapError: () => statusError(400) }
  })
  await open(peer, 'a')
  await goDown()
  t.strictSame(await open(peer, 'b'), { $reply: 'b', error: UNAVAILABLE })
  t.strictSame(countHeld(websock), ONE_ROOM)
  await goUp()
  const inAnyOrder = (await peer.take(2)).sort((frame) => '$to' in frame ? -1 : 1)
  t.strictSame(inAnyOrder, [{ $to: '' }, { $ended: 'a', error: UNAVAILABLE }])
  const [first, second] = [await open(peer, 'a'), await open(peer, 'b')]
  for (const text of 'ab') await websock.broadcast(lines(text), { text })
  const messages = await peer.take(2)
  t.strictSame([textsFor(first, messages), textsFor(second, messages)], [['a'], ['b']])
  t.strictSame(logs.filter(({ msg }) => msg === 'a websocket callback failed'), [])
})

void t.test('a join that catches the outage still fails with 503', { skip }, async (t) => {
  const careful = procedure.join({
    message: typed(),
    async handler (_input, call) {
      await call.follow(lines('a')).catch(() => {})
      call.setState('joined')
    }
  })
  const { peer, goDown } = await startOnRedis(t, { procedures: { careful } })
  await goDown()
  t.strictSame(await peer.enter('careful', 1), { $reply: 1, error: UNAVAILABLE })
  t.strictSame(await peer.ask('state'), { $reply: 'state' })
})

void t.test('a join that awaits call.subscribe fails with 503', { skip }, async (t) => {
  const { peer, websock, logs, goDown, goUp } = await startOnRedis(t, {})
  await goDown()
  peer.join('watch', 1, 'prices')
  await until(() => peer.client.received.length > 0)
  t.strictSame(await peer.next(), { $reply: 1, error: UNAVAILABLE })
  t.strictSame(countHeld(websock), [0, 0, 0])
  await goUp()
  t.strictSame(await peer.next(), { $to: '' })
  t.equal(brief(await peer.enter('watch', 2, 'prices')), '2 ok')
  t.strictSame(logs.filter(({ msg }) => msg === 'a websocket callback failed'), [])
})

void t.test('an unconfirmed append closes with 1013 and no reply', { skip }, async (t) => {
  const unhandled = watchProcess(t, 'unhandledRejection')
  const { server, logs, goDown } = await startOnRedis(t, { procedures: APPENDERS })
  await goDown()
  await Promise.all(Object.keys(APPENDERS).map(async (path) => {
    const peer = await connectPeer(t, server)
    for (const text of '12') peer.call(path, path + text, text)
    t.strictSame(await peer.client.closed, { code: 1013, reason: 'broker away' }, path)
    t.strictSame(peer.client.received, [], path)
  }))
  await turns()
  t.strictSame(unhandled, [])
  t.strictSame(logs.filter(({ msg }) => msg === 'a websocket callback failed'), [])
})

void t.test('an append outlasts a short outage', { skip }, async (t) => {
  const { peer, goDown, goUp } = await startOnRedis(t, { procedures: APPENDERS })
  await goDown()
  // The outage is short by this clock, however long the engine takes to reconnect.
  const now = performance.now()
  replace(t, performance, 'now', () => now)
  for (const text of '123') peer.call('hasty', text, text)
  await turns()
  await goUp()
  t.strictSame((await peer.take(3)).map(brief), ['1 ok', '2 ok', '3 ok'])
  const joined = await open(peer, 'a')
  t.strictSame(textsFor(joined, await peer.take(3)), [...'123'])
})

void t.test('appends that cross a Sentinel failover arrive once and in order', {
  skip, timeout: 120_000
}, async (t) => {
  const sentinels = await startSentinels(t)
  const engine = redisEngine(SENTINEL_CLIENTS['ioredis 6 sentinel']!([sentinels.sentinel.port]))
  const { server, websock } = await startRooms(t, { procedures: APPENDERS, websock: { engine } })
  await websock.engineReady()
  const client = connect(server.url('/'), { WebSocket, firstWaitMs: 20, maxWaitMs: 200 })
  t.teardown(() => client.close())
  let seen: string[] = []
  const api = createApi(client) as any
  joinRoom<string, unknown, { text: string }>(api.open, 'a', {
    onJoin ({ recovered }) { if (!recovered) seen = [] },
    onMessage: ({ text }) => seen.push(text)
  })
  const say = (text: string): Promise<unknown> =>
    api.awaiting(text, { retry: true, timeoutMs: 90_000 })
  await say('1')
  const failover = sentinels.failOver()
  await until(() => !websock.ready())
  await Promise.all([failover, say('2'), say('3')])
  await until(() => seen.at(-1) === '3')
  // Replication is asynchronous, so the failover may have lost the first message.
  t.strictSame(seen.filter((text) => text !== '1'), ['2', '3'])
})

void t.test('on NATS, joins deliver live messages and an append throws', {
  skip: skipWithout('nats-server')
}, async (t) => {
  const nats = await startNats(t)
  const engine = natsEngine(await openNats(t, nats.port))
  const { peer, websock, logs } = await startRooms(t, {
    procedures: APPENDERS, websock: { engine }
  })
  await websock.engineReady()
  const joined = await open(peer, 'a')
  t.strictSame([joined.recovered, joined.position], [false, ''])
  await websock.broadcast(lines('a'), { text: 'live' })
  t.strictSame(textsFor(joined, [await peer.next()]), ['live'])
  t.equal((await peer.ask('hasty', 'hi')).error.statusCode, 500)
  t.equal(logs.at(-1)?.err?.code, 'FST_WEBSOCK_NO_HISTORY')
})
