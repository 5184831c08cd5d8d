import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { Cluster, Redis as Ioredis } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { startRedis } from '../../helpers/brokers.ts'
import { connectAdmin } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { connect } from '../../helpers/client.ts'
import { join, readNumbers, startRooms } from '../../helpers/pubsub/kept-rooms.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

const skip = skipWithout('redis-server')
const BYTES = Buffer.of(1, 2, 3)

/** Starts a node with kept rooms, and with an inbox whose clients are tracked and revocable. */
async function startNode (t: Test, port: number, database: number) {
  const engine = redisEngine(createClient({ url: `redis://127.0.0.1:${port}/${database}` }))
  const node = await startRooms(t, { engine }, (app) => {
    app.get('/inbox', {
      websocketHandler: {
        async init (_args, ws) {
          ws.subscribe('inbox')
          ws.revokeOn('login')
          ws.track('online', `user of ${database}`)
          await ws.subscriptionReady('inbox')
          return ws.push(ws.id)
        },
        handleInfo: (info, _state, ws) => ws.push(`info ${String(info)}`)
      }
    })
  })
  await node.app.websock.engineReady()
  return { ...node, websock: node.app.websock }
}

// 1 and 11 start with the same digit, and 0 is also the number of a URL without one.
for (const [ours, theirs] of [[0, 1], [1, 0], [1, 11]] as const) {
  void t.test(`an app on database ${ours} gets nothing from one on ${theirs}`, {
    skip
  }, async (t) => {
    const { port } = await startRedis(t)
    const [node, peer, stranger] = await Promise.all([
      startNode(t, port, ours), startNode(t, port, ours), startNode(t, port, theirs)
    ])
    const user = await connect(t, node.url('/inbox'))
    const address = String(await user.next())
    const otherUser = await connect(t, stranger.url('/inbox'))
    await otherUser.next()

    stranger.websock.broadcast('inbox', 'private')
    stranger.websock.broadcast('inbox', BYTES)
    stranger.websock.publish('inbox', 'private')
    stranger.websock.ref(address).post('private')
    stranger.websock.ref(address).close(4000)
    await stranger.websock.revoke('login')
    t.equal((await otherUser.closed).code, 4403)
    // Redis has delivered all of the above before this.
    peer.websock.broadcast('inbox', 'from our app')

    t.equal(await user.next(), 'from our app')
    await until(() => peer.websock.presence('online').length > 0)
    t.strictSame(peer.websock.presence('online').map(({ key }) => key), [`user of ${ours}`])
    t.equal(stranger.websock.stats().presence.nodes, 1)
    t.equal(node.websock.stats().presence.nodes, 2)
    t.strictSame(
      node.logs.map(({ level, database, otherDatabase }) => ({ level, database, otherDatabase })),
      [{ level: 40, database: ours, otherDatabase: theirs }]
    )
    t.match(node.logs[0]?.msg, /the same database number.+its own `prefix`/)

    await peer.websock.revoke('login')
    t.equal((await user.closed).code, 4403, 'its own revocations apply')
  })
}

void t.test('a copy of a database gets no later message of a kept topic', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const [production, staging] = await Promise.all([startNode(t, port, 0), startNode(t, port, 1)])
  await production.emit('a', 1)
  // The next message of production now continues the history of staging too.
  const admin = await connectAdmin(t, port)
  for (const key of await admin.ask<string[]>('KEYS', '*')) {
    await admin.ask('COPY', key, key, 'DB', '1')
  }
  const tester = await join(t, staging, '/rooms/a?last=1')
  t.strictSame(await readNumbers(tester, 1), [1])

  await production.emit('a', 2)
  await staging.emit('a', 3)
  t.strictSame(await readNumbers(tester, 1), [3])
})

function createIoredisEngine (port: number, db: number) {
  return redisEngine(new Ioredis(port, '127.0.0.1', { db, lazyConnect: true }))
}

const REFUSALS = [
  ['that does not exist', 16, [], /out of range/],
  ['that an ACL denies', 1, ['-select'], /NOPERM/]
] as const

for (const [title, db, rules, reply] of REFUSALS) {
  void t.test(`with ioredis, a database ${title} is logged as an error`, { skip }, async (t) => {
    const { port } = await startRedis(t)
    const admin = await connectAdmin(t, port)
    await admin.ask('ACL', 'SETUSER', 'default', ...rules)
    const node = await startRooms(t, { engine: createIoredisEngine(port, db) })
    t.equal(await node.app.websock.engineReady(), true)
    await node.emit('a', 1)
    t.not(await admin.ask('DBSIZE'), 0, 'its history is in database 0')
    t.strictSame(node.logs.map(({ level }) => level), [50])
    t.match(node.logs[0]?.err?.message, new RegExp(`refused database ${db},.+own \`prefix\``))
    t.match(node.logs[0]?.err?.message, reply)
  })
}

void t.test('with ioredis, a busy server does not change the database', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const [admin, runner] = await Promise.all([connectAdmin(t, port), connectAdmin(t, port)])
  await admin.ask('CONFIG', 'SET', 'lua-time-limit', '1')
  const killed = t.rejects(runner.ask('EVAL', 'while true do end', '0'))
  await until(() => admin.ask('PING').then(() => false, () => true))
  const node = await startRooms(t, { engine: createIoredisEngine(port, 1) })
  await until(() => node.logs.length > 0)
  await admin.ask('SCRIPT', 'KILL')
  await killed

  t.equal(await node.app.websock.engineReady(), true)
  await node.emit('a', 1)
  t.strictSame((await admin.ask<string>('INFO', 'keyspace')).match(/^db\d+/gm), ['db1'])
})

void t.test('with ioredis, a full server is not taken for a refused database', async (t) => {
  // Redis closes such a connection immediately, so the client only sometimes reads this reply.
  const server = createServer((socket) => {
    socket.once('data', () => socket.end('-ERR max number of clients reached\r\n'))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const { port } = server.address() as AddressInfo
  // With this protocol, SELECT is the first command.
  const client = new Ioredis(port, '127.0.0.1', { db: 1, protocol: 2, lazyConnect: true })
  const { logs } = await startRooms(t, { engine: redisEngine(client) })
  const findReport = () => logs.find(({ err }) => err?.message.includes('max number'))
  await until(() => findReport() !== undefined)
  t.hasStrict(findReport(), { level: 40, err: { message: 'ERR max number of clients reached' } })
})

void t.test('the database number is read from each kind of client', async (t) => {
  const url = 'redis://127.0.0.1:1'
  const address = { host: '127.0.0.1', port: 1 }
  const lazyConnect = true
  const withNumber = {
    'redis, URL': createClient({ url: `${url}/7` }),
    'redis, option': createClient({ url, database: 7 }),
    'redis, a string': createClient({ url, database: '7' as never }),
    'redis, sentinel': createSentinel({
      name: 'main', sentinelRootNodes: [address], nodeClientOptions: { database: 7 }
    }),
    'redis, cluster': createCluster({ rootNodes: [{ url }], defaults: { database: 7 } }),
    'ioredis, URL': new Ioredis(`${url}/7`, { lazyConnect }),
    'ioredis, sentinel': new Ioredis({ name: 'main', sentinels: [address], db: 7, lazyConnect }),
    'ioredis, cluster': new Cluster([address], { redisOptions: { db: 7 }, lazyConnect })
  }
  const withoutNumber = {
    redis: createClient({ url }),
    'redis, NaN': createClient({ url, database: Number(undefined) }),
    'redis, sentinel': createSentinel({ name: 'main', sentinelRootNodes: [address] }),
    'redis, cluster': createCluster({ rootNodes: [{ url }] }),
    ioredis: new Ioredis(url, { lazyConnect }),
    'ioredis, cluster': new Cluster([address], { lazyConnect })
  }
  for (const [name, client] of Object.entries(withNumber)) {
    t.equal(redisEngine(client).databaseNumber, 7, name)
  }
  for (const [name, client] of Object.entries(withoutNumber)) {
    t.equal(redisEngine(client).databaseNumber, 0, `${name}, without a number`)
  }
})

void t.test('a number that does not fit into a node name is rejected', async (t) => {
  for (const database of [-1, 1.5, 100_000]) {
    const engine = redisEngine(createClient({ url: 'redis://127.0.0.1:1', database }))
    await t.rejects(
      startServer(t, () => {}, { websock: { engine } }),
      { code: 'FST_WEBSOCK_INVALID_OPTION', message: /databaseNumber/ }
    )
  }
})
