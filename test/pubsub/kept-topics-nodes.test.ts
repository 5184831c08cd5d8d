import t from 'tap'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { createRedis, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { connect } from '../helpers/client.ts'
import { countUp } from '../../src/testing/engines/node.ts'
import {
  cut, hear, join, room, send, startPair, startRedisRooms, startRooms, type Joined
} from '../helpers/kept-rooms.ts'
import { startProxy } from '../helpers/proxy.ts'
import { connectAdmin } from '../helpers/redis-clients.ts'
import { LONG } from '../helpers/scale.ts'
import { turns, until } from '../helpers/until.ts'

const skip = skipWithout('redis-server')
const STREAM = 'websock:log:1:{websock:k:room a}:k:room a'

void t.test('a client that comes back to another node gets what it missed', { skip }, async (t) => {
  const { one, two } = await startPair(t)
  const [first, other] = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  t.equal(first.joined.recovered, false)
  const said = await Promise.all([one.say('a', 1, 2, 3), two.say('a', 4, 5, 6)])
  const order = await hear(first, 6)
  t.strictSame(await hear(other, 6), order, 'all nodes have one order')
  t.strictSame([...order].sort(), [1, 2, 3, 4, 5, 6])
  await cut(first)
  const since = said.flat()[order.indexOf(3)]
  const again = await join(t, two, `/rooms/a?since=${first.joined.position}`)
  t.strictSame(await hear(again, 6), order)
  t.strictSame(again.joined, { event: 'joined', recovered: true, position: first.joined.position })
  const unfollowed = await join(t, one, `/rooms/a?since=${said[0][2] ?? since}`)
  t.strictSame(await hear(unfollowed, 6 - order.indexOf(3) - 1), order.slice(order.indexOf(3) + 1))
  const newest = await join(t, one, '/rooms/a?last=2')
  t.strictSame(await hear(newest, 2), order.slice(-2))
  t.equal((await join(t, one, '/rooms/a?since=nonsense')).joined.recovered, false)
})

void t.test('followers get what was published while the broker was away', { skip }, async (t) => {
  const { redis, proxy, one, two } = await startPair(t, (app) => {
    app.get('/both', {
      schema: { websocket: { send } },
      websocketHandler: {
        async init (_request, ws) {
          void ws.follow(room('c'))
          await ws.follow(room('b'))
        }
      }
    })
  })
  const [here, there] = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  await two.say('a', 1)
  t.strictSame(await hear(here, 1), [1])
  proxy.targetPort = (await createRedis(t)).port
  proxy.cut()
  await until(() => !one.app.websock.ready(), 'the loss of the broker')
  t.strictSame(await one.say('a', 0), ['not confirmed'])
  t.equal(one.app.websock.stats().kept.unconfirmed, 1)
  for (const path of ['/rooms/b', '/both']) {
    t.equal((await (await connect(t, one.url(path))).closed).code, 1013)
  }
  await two.say('a', 2, 3)
  t.strictSame(await hear(there, 3), [1, 2, 3])
  proxy.targetPort = redis.port
  t.strictSame(await hear(here, 2), [2, 3])
  t.equal(one.logs.some(({ msg }) => /failed/.test(msg)), false, 'no callback failed')
})

void t.test('a slow client gets the rest after an outage, and costs the broker little', {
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
  // More than sockets hold for a client that does not read.
  const [numbers, text] = [countUp(200), 'x'.repeat(100_000)]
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
  t.strictSame(await hear(client, 200), numbers)
  const cost = (await countBytes() - before) / (200 * text.length)
  t.ok(cost < 4, `${cost} times the bytes of all messages`)
})

void t.test('clients are told when Redis has lost its data', { skip }, async (t) => {
  const { redis, one, two } = await startPair(t)
  const clients = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a')]
  const [position = ''] = await one.say('a', 1)
  await redis.restart()
  for (const client of clients) {
    t.strictSame(await client.closed, { code: 1012, reason: 'messages missed' })
  }
  t.ok(await one.app.websock.engineReady())
  const again = await join(t, one, `/rooms/a?since=${position}`)
  t.equal(again.joined.recovered, false)
  t.match(await two.say('a', 2), [/^[\w.-]{1,64}$/])
  t.strictSame(await hear(again, 1), [2])
})

void t.test('a message that a failover lost is told also to those that never had it', {
  skip
}, async (t) => {
  const { proxy, one, two, admin } = await startPair(t)
  const away = await join(t, two, '/rooms/a')
  const [before = ''] = await one.say('a', 1)
  await cut(away)
  const newest = await admin.ask<string>('GET', `${STREAM}:newest`)
  const [position = ''] = await one.say('a', 2)
  // What a replica has that is promoted without the newest message.
  await admin.ask('XDEL', STREAM, position.slice(7))
  await admin.ask('SET', `${STREAM}:newest`, newest)
  proxy.cut()
  await until(async () =>
    await admin.ask<string | null>('GET', `${STREAM}:newest`) !== newest, 'a new history')
  for (const since of [before, position]) {
    t.equal((await join(t, two, `/rooms/a?since=${since}`)).joined.recovered, false)
  }
})

void t.test('clients that come back together cost a few reads', { skip }, async (t) => {
  const { one, two, admin } = await startPair(t)
  const numbers = countUp(101)
  const positions = await two.say('many', ...numbers)
  // Its engine checks Redis at the first kept message.
  await one.say('a', 1)
  const countReads = async (): Promise<number> => {
    const stats = await admin.ask<string>('INFO', 'commandstats')
    return Number(/cmdstat_eval:calls=(\d+)/.exec(stats)?.[1])
  }
  const before = await countReads()
  const clients = await Promise.all(countUp(LONG ? 1_000 : 100).map(async (n) =>
    connect(t, one.url(`/rooms/many?since=${positions[n % 10]}`))))
  const heard = await Promise.all(clients.map(async (client) => {
    const { recovered } = await client.nextJson<Joined>()
    return { recovered, numbers: await hear(client, 91) }
  }))
  t.strictSame(heard, clients.map((_, n) =>
    ({ recovered: true, numbers: numbers.slice(n % 10 + 1, n % 10 + 92) })))
  const reads = await countReads() - before
  t.comment(`${reads} reads`)
  t.ok(reads <= 5, `${reads} reads`)
})

void t.test('the first kept topic finds out what Redis cannot keep', { skip }, async (t) => {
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
    const { app, logs, say } = await startRedisRooms(t, redis.port)
    const reports = (): unknown[] => logs.filter(({ msg }) => /reports a problem/.test(msg))
    t.ok(await app.websock.engineReady())
    t.strictSame(reports(), [], 'nothing is kept yet')
    await say('a', 1)
    // The check is over when the engine has stopped.
    if (wanted !== undefined) await until(() => reports().length > 0, prepare.join())
    await app.close()
    t.match(reports(), wanted === undefined ? [] : [{ err: wanted }])
    t.equal(reports().length, wanted === undefined ? 0 : 1)
  }
})

void t.test('over an engine without a log followers get live messages only', async (t) => {
  const network = new MemoryNetwork()
  const start = () => startRooms(t, { engine: network.createEngine() })
  const [one, two] = [await start(), await start()]
  for (const { app } of [one, two]) await app.websock.engineReady()
  const followed: Joined = { event: 'joined', recovered: false, position: '' }
  const [here, there] = [await join(t, one, '/rooms/a'), await join(t, two, '/rooms/a?last=5')]
  t.strictSame([here.joined, there.joined], [followed, followed])
  await until(() => two.app.websock.ready() && one.app.websock.ready(), 'the subscriptions')
  t.strictSame(await one.say('a', 1), [''], 'sent, without a position')
  for (const client of [here, there]) t.strictSame(await client.nextJson(), { event: 'said', n: 1 })
  // Its callback returns the promise of the broadcast.
  for (const n of [2, 3]) {
    here.send({ n })
    for (const client of [here, there]) t.strictSame(await client.nextJson(), { event: 'said', n })
  }
  t.strictSame((await join(t, one, '/rooms/a?last=5&since=abcdef.1')).joined, followed)
  const lines = one.logs.filter(({ msg }) => msg.includes('live messages only'))
  t.equal(lines.length, 1)
  t.equal(one.app.websock.stats().kept.unconfirmed, 0)
})

void t.test('what a node has of the log stays within maxKeptBytes', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const node = await startRedisRooms(t, port, { maxKeptBytes: 20_000 })
  const rooms = countUp(20).map((n) => `room ${n}`)
  const first = await Promise.all(rooms.map(async (id) => node.say(id, ...countUp(10))))
  for (const [n, id] of rooms.entries()) {
    // The second client is further behind, so that older messages are read.
    for (const since of [first[n]?.[8], first[n]?.[0]]) {
      const client = await join(t, node, `/rooms/${id}?since=${since}`)
      t.equal(client.joined.recovered, true)
      t.equal((await hear(client, since === first[n]?.[0] ? 9 : 1)).at(-1), 9)
    }
  }
  const { bytes, messages } = node.app.websock.stats().kept
  t.ok(bytes <= 20_000 && messages > 0, `${bytes} bytes`)
})
