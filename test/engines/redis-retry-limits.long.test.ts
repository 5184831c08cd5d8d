import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { Cluster, Redis } from 'ioredis'
import { Cluster as Cluster5, Redis as Redis5 } from 'ioredis5'
import { createClient, createCluster, createSentinel } from 'redis'
import { createClient as createClient5, createCluster as createCluster5 } from 'redis5'
import t, { type Test } from 'tap'
import { redisEngine } from '../../src/engines/redis-engine.ts'
import { createRedis, startRedis } from '../helpers/brokers.ts'
import { skipWithout } from '../helpers/browser.ts'
import { startRedisCluster } from '../helpers/redis-cluster.ts'
import { addressOf, startSentinel } from '../helpers/redis-sentinel.ts'
import { startServer } from '../helpers/server.ts'
import { until } from '../helpers/until.ts'

type Client = Parameters<typeof redisEngine>[0]

const skip = skipWithout('redis-server')
const host = '127.0.0.1'
const lazyConnect = true
// Each test has its own broker, and mostly waits.
t.jobs = 4

/** More attempts, each with another delay, than the number of errors logged in one outage. */
const retryStrategy = (attempt: number): number | null => attempt <= 12 ? attempt : null
const reconnectStrategy = (attempt: number): number | Error =>
  retryStrategy(attempt) ?? new Error('too many attempts')

const LIMITED_CLIENTS: Record<string, Record<string, (port: number) => Client>> = {
  'socket.reconnectStrategy': {
    'redis 6': (port) => createClient({ socket: { host, port, reconnectStrategy } }),
    'redis 5': (port) => createClient5({ socket: { host, port, reconnectStrategy } }),
    'redis 6 without retries': (port) =>
      createClient({ socket: { host, port, reconnectStrategy: false } }),
    'redis 5 without retries': (port) =>
      createClient5({ socket: { host, port, reconnectStrategy: false } })
  },
  retryStrategy: {
    'ioredis 6': (port) => new Redis({ host, port, lazyConnect, retryStrategy }),
    'ioredis 5': (port) => new Redis5({ host, port, lazyConnect, retryStrategy }),
    'ioredis 6 without retries': (port) =>
      new Redis({ host, port, lazyConnect, retryStrategy: null })
  }
}

for (const [setting, clients] of Object.entries(LIMITED_CLIENTS)) {
  for (const [name, create] of Object.entries(clients)) {
    void t.test(`${name} logs one warning when it gives up in an outage`, { skip }, async (t) => {
      const redis = await startRedis(t)
      const node = await startNode(t, create(redis.port))
      await until(node.isConnected)
      await redis.kill()
      await assertGivesUp(t, node, setting)
    })

    void t.test(`${name} logs one warning when it gives up at startup`, { skip }, async (t) => {
      const { port } = await createRedis(t)
      await assertGivesUp(t, await startNode(t, create(port)), setting)
    })
  }
}

for (const [name, Ioredis] of Object.entries({ 'ioredis 6': Redis, 'ioredis 5': Redis5 })) {
  for (const setting of ['retryStrategy', 'sentinelRetryStrategy']) {
    void t.test(`${name} with sentinels names its ${setting}`, { skip }, async (t) => {
      const redis = await startRedis(t)
      const sentinel = await startSentinel(t, redis)
      const node = await startNode(t, new (Ioredis as typeof Redis)({
        name: 'main', sentinels: [addressOf(sentinel)], lazyConnect, [setting]: retryStrategy
      }))
      await until(node.isConnected)
      if (setting === 'sentinelRetryStrategy') await sentinel.kill()
      await redis.kill()
      await assertGivesUp(t, node, setting)
    })
  }
}

void t.test('an invalid certificate is not blamed on a retry setting', { skip }, async (t) => {
  const { port } = await createRedis(t)
  const node = await startNode(t, new Redis({ host, port, lazyConnect, tls: { cert: 'invalid' } }))
  await until(() => node.logs.length > 0)
  await node.app.close()
  t.match(node.logs[0]?.err?.code, /^ERR_OSSL_/)
  t.strictSame(node.retryWarnings(), [])
})

void t.test('a sentinel of redis reconnects despite its retry limits', { skip }, async (t) => {
  const redis = await startRedis(t)
  const options = { socket: { reconnectStrategy: false } } as const
  const node = await startNode(t, createSentinel({
    name: 'main',
    sentinelRootNodes: [addressOf(await startSentinel(t, redis))],
    nodeClientOptions: options,
    sentinelClientOptions: options
  }))
  await assertReconnects(t, [node], () => redis.restart())
})

void t.test('a cluster client reconnects', { skip }, async (t) => {
  const cluster = await startRedisCluster(t)
  const addresses = cluster.nodes.map(addressOf)

  await t.test('despite its retry limits', async (t) => {
    const redisOptions = {
      rootNodes: addresses.map((socket) => ({ socket })),
      defaults: { socket: { reconnectStrategy: false as const } }
    }
    const ioredisOptions = { lazyConnect, clusterRetryStrategy: () => null }
    const nodes = [
      await startNode(t, createCluster(redisOptions)),
      await startNode(t, createCluster5(redisOptions)),
      await startNode(t, new Cluster(addresses, ioredisOptions)),
      await startNode(t, new Cluster5(addresses, ioredisOptions))
    ]
    await assertReconnects(t, nodes, () => cluster.restart())
  })

  for (const [name, Ioredis] of Object.entries({ 'ioredis 6': Cluster, 'ioredis 5': Cluster5 })) {
    await t.test(`after a proxy has ended the handshake of ${name}`, async (t) => {
      const proxy = await startClosingProxy(t, cluster.ports[0]!)
      // Discovery uses the startup nodes, and the engine's connections use the proxy.
      const natMap = Object.fromEntries(
        cluster.ports.map((port) => [`${host}:${port}`, { host, port: proxy.port }])
      )
      const options = { lazyConnect, natMap, enableReadyCheck: false }
      const node = await startNode(t, new (Ioredis as typeof Cluster)(addresses, options))
      await until(() => node.logs.length > 0, 'the outage is logged')
      proxy.startForwarding()
      await until(node.isConnected)
      t.strictSame(node.retryWarnings(), [])
    })
  }
})

type Node = Awaited<ReturnType<typeof startNode>>

async function startNode (t: Test, client: Client) {
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  return {
    app,
    logs,
    isConnected: () => app.websock.stats().engine?.connected === true,
    retryWarnings: () => logs.filter(({ err }) => err?.message.includes('Strategy'))
  }
}

async function assertGivesUp (t: Test, node: Node, setting: string): Promise<void> {
  await until(() => node.retryWarnings().length > 0)
  await node.app.close()
  t.strictSame(node.retryWarnings().map(({ level, err }) => [level, err?.message]), [[
    40,
    'The Redis client has stopped reconnecting, so the engine stays down: ' +
    `make its \`${setting}\` always return a delay, and restart the process`
  ]])
}

async function assertReconnects (
  t: Test, nodes: readonly Node[], restart: () => Promise<void>
): Promise<void> {
  await until(() => nodes.every((node) => node.isConnected()))
  await restart()
  for (const node of nodes) {
    await until(() => node.logs.length > 0 && node.isConnected())
    await node.app.close()
    t.strictSame(node.retryWarnings(), [])
  }
}

/** A proxy that at first closes each connection cleanly, as one without a backend does. */
async function startClosingProxy (t: Test, targetPort: number) {
  let isForwarding = false
  const server = createServer((socket) => {
    // The client may reset a connection that it discards.
    socket.on('error', () => socket.destroy())
    if (isForwarding) pipeline(socket, connect(targetPort, host), socket, () => socket.destroy())
    else socket.once('data', () => socket.end())
  })
  await once(server.listen(0, host), 'listening')
  t.teardown(() => { server.close() })
  return {
    port: (server.address() as AddressInfo).port,
    startForwarding: () => { isForwarding = true }
  }
}
