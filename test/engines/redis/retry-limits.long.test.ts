import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { Cluster, Redis } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import t, { type Test } from 'tap'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import { createRedis, startRedis } from '../../helpers/brokers.ts'
import { startRedisCluster } from '../../helpers/brokers/redis-cluster.ts'
import { addressOf, startSentinel } from '../../helpers/brokers/redis-sentinel.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { startServer } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'

type Client = Parameters<typeof redisEngine>[0]

const skip = skipWithout('redis-server')
const host = '127.0.0.1'
const lazyConnect = true
// Each test has its own broker, and mostly waits.
t.jobs = 4

/** A retry strategy that allows no retry. */
class RetryLimit {
  #count = 0

  readonly giveUp = (): undefined => { this.#count++ }

  /** Resolves when more clients have given up than the engine has at one time. */
  async untilReached (): Promise<void> {
    const before = this.#count
    await until(() => this.#count > before + 2, 'the clients give up')
  }
}

const LIMITED_CLIENTS: Record<string, (port: number, giveUp: () => undefined) => Client> = {
  'redis 6': (port, giveUp) =>
    createClient({ socket: { host, port, reconnectStrategy: () => giveUp() ?? false } }),
  'ioredis 6': (port, retryStrategy) => new Redis({ host, port, lazyConnect, retryStrategy })
}

for (const [name, create] of Object.entries(LIMITED_CLIENTS)) {
  void t.test(`the engine reconnects after ${name} has given up`, { skip }, async (t) => {
    const redis = await createRedis(t)
    const limit = new RetryLimit()
    const node = await startNode(t, create(redis.port, limit.giveUp))
    await limit.untilReached()
    await redis.start()
    await t.resolves(until(node.isConnected), 'at startup')

    await redis.kill()
    await limit.untilReached()
    await redis.start()
    await t.resolves(until(node.isConnected), 'in an outage')
  })
}

for (const setting of ['retryStrategy', 'sentinelRetryStrategy']) {
  void t.test(`ioredis with sentinels reconnects despite its ${setting}`, { skip }, async (t) => {
    const redis = await startRedis(t)
    const sentinel = await startSentinel(t, redis)
    const limit = new RetryLimit()
    const node = await startNode(t, new Redis({
      name: 'main', sentinels: [addressOf(sentinel)], lazyConnect, [setting]: limit.giveUp
    }))
    await until(node.isConnected)
    const brokers = setting === 'retryStrategy' ? [redis] : [sentinel, redis]
    for (const broker of brokers) await broker.kill()
    await limit.untilReached()
    for (const broker of brokers) await broker.start()
    await t.resolves(until(node.isConnected))
  })
}

void t.test('the engine connects after an invalid option is corrected', { skip }, async (t) => {
  const { port } = await startRedis(t)
  const client = new Redis({ host, port, lazyConnect, tls: { cert: 'invalid' } })
  const node = await startNode(t, client)
  await until(() => node.logs.length > 0)
  t.match(node.logs[0]?.err?.code, /^ERR_OSSL_/)
  delete client.options.tls
  await t.resolves(until(node.isConnected))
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
      await startNode(t, new Cluster(addresses, ioredisOptions))
    ]
    await assertReconnects(t, nodes, () => cluster.restart())
  })

  await t.test('after a proxy has ended the handshake of ioredis', async (t) => {
    const proxy = await startClosingProxy(t, cluster.ports[0]!)
    // Discovery uses the startup nodes, and the engine's connections use the proxy.
    const natMap = Object.fromEntries(
      cluster.ports.map((port) => [`${host}:${port}`, { host, port: proxy.port }])
    )
    const options = { lazyConnect, natMap, enableReadyCheck: false }
    const node = await startNode(t, new Cluster(addresses, options))
    await until(() => node.logs.length > 0, 'the outage is logged')
    proxy.startForwarding()
    await t.resolves(until(node.isConnected))
  })
})

type Node = Awaited<ReturnType<typeof startNode>>

void t.test('a client without a handshake is not copied in a loop behind a closing proxy', { skip },
  async (t) => {
    const { port } = await startClosingProxy(t, (await startRedis(t)).port)
    const client = new Redis({ host, port, lazyConnect, protocol: 2, disableClientInfo: true })
    const copiedAt: number[] = []
    const duplicate = client.duplicate.bind(client)
    client.duplicate = (options) => {
      copiedAt.push(performance.now())
      return duplicate(options)
    }
    await startNode(t, client)
    await until(() => copiedAt.length >= 6, 'three attempts')
    // Two pauses of 500 ms lie between them. A busy machine can only make that longer.
    t.ok(copiedAt[5]! - copiedAt[0]! > 900)
  })

async function startNode (t: Test, client: Client) {
  const { app, logs } = await startServer(t, () => {}, { websock: { engine: redisEngine(client) } })
  return { logs, isConnected: () => app.websock.stats().engine?.connected === true }
}

async function assertReconnects (
  t: Test, nodes: readonly Node[], restart: () => Promise<void>
): Promise<void> {
  await until(() => nodes.every((node) => node.isConnected()))
  await restart()
  for (const node of nodes) {
    await t.resolves(until(() => node.logs.length > 0 && node.isConnected()))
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
