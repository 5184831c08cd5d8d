import t from 'tap'
import { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { countUp } from '../../../src/testing/engines/node.ts'
import { createRedis, startRedis } from '../../helpers/brokers.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { FrozenClock } from '../../helpers/frozen-clock.ts'
import { startProxy } from '../../helpers/proxy.ts'
import { SkippingClock } from '../../helpers/pubsub/kept-nodes.ts'
import {
  cut, join, readNumbers, room, startPair, startRedisRooms, startRooms, type Joined
} from '../../helpers/pubsub/kept-rooms.ts'
import { turns, until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
const STREAM = 'websock:log:1:{websock:k:room a}:k:room a'

void t.test('all nodes deliver messages in the same order', { skip }, async (t) => {
  const { one, two } = await startPair(t)
  const [first, other] = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  await Promise.all([one.emit('a', 1, 2, 3), two.emit('a', 4, 5, 6)])
  const order = await readNumbers(first, 6)
  t.strictSame(await readNumbers(other, 6), order)
  t.strictSame(order.toSorted(), [1, 2, 3, 4, 5, 6])
})

void t.test('replays missed messages on another node', { skip }, async (t) => {
  const { one, two } = await startPair(t)
  const [position = ''] = await one.emit('a', 1, 2, 3)
  const client = await join(t, two, `/rooms/a?since=${position}`)
  t.strictSame(client.joined, { event: 'joined', recovered: true, position })
  t.strictSame(await readNumbers(client, 2), [2, 3])
})

void t.test('a client with an unknown position gets `last` from Redis', { skip }, async (t) => {
  const { one, two } = await startPair(t)
  await one.emit('a', 1, 2, 3)
  const client = await join(t, two, '/rooms/a?since=nonsense&last=2')
  t.equal(client.joined.recovered, false)
  t.strictSame(await readNumbers(client, 2), [2, 3])
})

void t.test('all nodes deduplicate an id', { skip }, async (t) => {
  const { one, two } = await startPair(t)
  const follower = await join(t, two, '/rooms/a')
  const position = await one.broadcastOnce(1, ['ann', 'x'])
  t.equal(await two.broadcastOnce(2, ['ann', 'x']), position)
  await two.emit('a', 3)
  t.strictSame(await readNumbers(follower, 2), [1, 3])
})

void t.test('a message whose acknowledgement was lost is not stored twice', { skip }, async (t) => {
  const { admin, proxy, one, two } = await startPair(t)
  const followers = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  await one.emit('a', 1)
  proxy.isMute = true
  void one.emit('a', 2, 3)
  await until(async () => await admin.ask('XLEN', STREAM) === 2, 'the unacknowledged append')
  proxy.isMute = false
  proxy.cut()
  void one.emit('a', 4)
  for (const follower of followers) t.strictSame(await readNumbers(follower, 4), [1, 2, 3, 4])
})

void t.test('followers catch up on what was stored during their outage', { skip }, async (t) => {
  const { proxy, one, two, goDown } = await startPair(t)
  const follower = await join(t, one, '/rooms/a')
  await goDown()
  await two.emit('a', 1, 2)
  proxy.reconnect()
  t.strictSame(await readNumbers(follower, 2), [1, 2])
})

void t.test('a slow client catches up after an outage without rereading much', {
  skip
}, async (t) => {
  const redis = await startRedis(t)
  const proxy = await startProxy(t, redis.port)
  const limits = { maxBufferedBytes: 65_536, maxKeptBytes: 1_000_000 }
  const node = await startRedisRooms(t, proxy.port, limits)
  const admin = await connectAdmin(t, redis.port)
  const countBytes = async (): Promise<number> =>
    Number(/total_net_output_bytes:(\d+)/.exec(await admin.ask<string>('INFO', 'stats'))?.[1])
  const client = await join(t, node, '/rooms/many')
  client.socket.pause()
  // Together these exceed the kernel's buffers for a client that does not read.
  const numbers = countUp(200)
  const text = 'x'.repeat(100_000)
  for (const n of numbers) {
    await node.app.websock.broadcast(room('many'), { event: 'said', n, text })
  }
  proxy.targetPort = (await createRedis(t)).port
  proxy.cut()
  await until(() => !node.app.websock.ready(), 'the loss of the broker')
  client.socket.resume()
  await until(() => client.received.length === node.app.websock.stats()
    .routes['/rooms/:room']?.messagesSent, 'everything that was sent')
  await turns()
  t.ok(client.received.length < 200, `${client.received.length} messages before`)
  const before = await countBytes()
  proxy.targetPort = redis.port
  t.strictSame(await readNumbers(client, 200), numbers)
  const cost = (await countBytes() - before) / (200 * text.length)
  t.ok(cost < 4, `${cost} times the bytes of all messages`)
})

void t.test('followers are notified when Redis loses its data', { skip }, async (t) => {
  const { redis, one, two } = await startPair(t)
  const clients = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  const [position = ''] = await one.emit('a', 1)
  await redis.restart()
  for (const client of clients) {
    t.strictSame(await client.closed, { code: 1012, reason: 'messages missed' })
  }
  t.ok(await one.app.websock.engineReady())
  const again = await join(t, one, `/rooms/a?since=${position}`)
  t.equal(again.joined.recovered, false)
  t.match(await two.emit('a', 2), [/^[\w.-]{1,64}$/])
  t.strictSame(await readNumbers(again, 1), [2])
})

void t.test('after a failover, a client that never saw the lost message is not recovered', {
  skip
}, async (t) => {
  const { proxy, one, two, admin } = await startPair(t)
  const away = await join(t, two, '/rooms/a')
  const [before = ''] = await one.emit('a', 1)
  await cut(away)
  const newest = await admin.ask<string>('GET', `${STREAM}:newest`)
  const [position = ''] = await one.emit('a', 2)
  // This is the state of a replica that is promoted without the newest message.
  await admin.ask('XDEL', STREAM, position.slice(7))
  await admin.ask('SET', `${STREAM}:newest`, newest)
  proxy.cut()
  await until(async () =>
    await admin.ask<string | null>('GET', `${STREAM}:newest`) !== newest, 'the reset')
  for (const since of [before, position]) {
    t.equal((await join(t, two, `/rooms/a?since=${since}`)).joined.recovered, false)
  }
})

void t.test('clients that reconnect together share a few reads', { skip }, async (t) => {
  const { one, two, admin } = await startPair(t)
  const numbers = countUp(101)
  const positions = await two.emit('many', ...numbers)
  // The engine's permission check at the first kept message must not be counted.
  await one.emit('a', 1)
  const countReads = async (): Promise<number> => {
    const stats = await admin.ask<string>('INFO', 'commandstats')
    return Number(/cmdstat_eval:calls=(\d+)/.exec(stats)?.[1])
  }
  const before = await countReads()
  // No follower times out on this clock, however long the others take to connect.
  t.teardown(new FrozenClock().install())
  const clients = await Promise.all(countUp(1_000).map(async (n) =>
    connect(t, one.url(`/rooms/many?since=${positions[n % 10]}`))))
  const replays = await Promise.all(clients.map(async (client) => {
    const { recovered } = await client.nextJson<Joined>()
    return { recovered, numbers: await readNumbers(client, 91) }
  }))
  t.strictSame(replays, clients.map((_, n) =>
    ({ recovered: true, numbers: numbers.slice(n % 10 + 1, n % 10 + 92) })))
  const reads = await countReads() - before
  t.comment(`${reads} reads`)
  t.ok(reads <= 5, `${reads} reads`)
})

void t.test('the first kept message logs Redis settings that lose history', { skip }, async (t) => {
  const clock = new SkippingClock(t)
  const redis = await startRedis(t)
  const admin = await connectAdmin(t, redis.port)
  for (const [prepare, wanted] of [
    [['CONFIG SET maxmemory-policy allkeys-lru', 'CONFIG SET maxmemory 100mb'],
      /when its memory is full \(maxmemory-policy allkeys-lru\): use noeviction/],
    [['CONFIG SET maxmemory-policy noeviction', 'CONFIG SET maxmemory 1'],
      /cannot keep messages of kept topics: .*OOM/],
    [['CONFIG SET maxmemory 0'], undefined],
    [['ACL SETUSER default -xadd'],
      /cannot keep messages of kept topics: .*(can't run|no permissions)/]
  ] as const) {
    for (const command of prepare) await admin.ask(...command.split(' '))
    const { app, logs, emit } = await startRedisRooms(t, redis.port)
    const reports = (): unknown[] => logs.filter(({ msg }) => /reports a problem/.test(msg))
    t.ok(await app.websock.engineReady())
    t.strictSame(reports(), [], 'no check before the first kept message')
    const stored = emit('a', 1)
    if (wanted === undefined) await stored
    else await until(() => reports().length > 0, prepare.join())
    // Closing ends the check, so a missing report is final. It also waits for a rejected message.
    const closed = app.close()
    if (app.websock.stats().kept.held > 0) await clock.advance(5_100)
    await closed
    if (wanted !== undefined) t.match(reports(), [{ err: wanted }])
    t.equal(reports().length, wanted === undefined ? 0 : 1)
  }
})

void t.test('over an engine without a log, followers get live messages only', async (t) => {
  const network = new MemoryNetwork()
  const start = () => startRooms(t, { engine: network.createEngine() })
  const [one, two] = [await start(), await start()]
  for (const { app } of [one, two]) await app.websock.engineReady()
  const followed: Joined = { event: 'joined', recovered: false, position: '' }
  const [here, there] = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a?last=5')]
  t.strictSame([here.joined, there.joined], [followed, followed])
  await until(() => two.app.websock.ready() && one.app.websock.ready(), 'the subscriptions')
  t.strictSame(await one.emit('a', 1), [''], 'sent, without a position')
  for (const client of [here, there]) t.strictSame(await client.nextJson(), { event: 'said', n: 1 })
  // The route's callback returns the promise of the broadcast, which resolves with ''.
  for (const n of [2, 3]) {
    here.send({ n })
    for (const client of [here, there]) t.strictSame(await client.nextJson(), { event: 'said', n })
  }
  t.strictSame((await join(t, one, '/rooms/a?last=5&since=abcdef.1')).joined, followed)
  const lines = one.logs.filter(({ msg }) => msg.includes('live messages only'))
  t.equal(lines.length, 1)
  t.equal(one.app.websock.stats().kept.unconfirmed, 0)
})

void t.test('the cache of the log stays within maxKeptBytes', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const node = await startRedisRooms(t, port, { maxKeptBytes: 20_000 })
  const rooms = countUp(20).map((n) => `room ${n}`)
  const first = await Promise.all(rooms.map(async (id) => node.emit(id, ...countUp(10))))
  for (const [n, id] of rooms.entries()) {
    // The second client is further behind, so that older messages are read.
    for (const since of [first[n]?.[8], first[n]?.[0]]) {
      const client = await join(t, node, `/rooms/${id}?since=${since}`)
      t.equal(client.joined.recovered, true)
      t.equal((await readNumbers(client, since === first[n]?.[0] ? 9 : 1)).at(-1), 9)
    }
  }
  const { bytes, messages } = node.app.websock.stats().kept
  t.ok(bytes <= 20_000 && messages > 0, `${bytes} bytes`)
})

void t.test('a message that makes Redis disconnect blocks only its own topic', {
  skip: skipWithout('redis-server')
}, async (t) => {
  const { admin, one } = await startPair(t)
  await admin.ask('CONFIG', 'SET', 'proto-max-bulk-len', '1mb')
  const broadcast = (id: string, text = '') =>
    one.app.websock.broadcast(room(id), { event: 'said', n: 1, text })
  t.equal(await broadcast('a', 'x'.repeat(2_000_000)), undefined)
  await until(async () => await broadcast('b') !== undefined, 'a message of another topic')
  t.equal(await broadcast('a'), undefined, 'later messages do not overtake it')
})
