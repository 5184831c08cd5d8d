import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import t, { type Test } from 'tap'
import { natsEngine } from '../../../src/engines/nats-engine.ts'
import { postgresEngine } from '../../../src/engines/postgres-engine.ts'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { Engine } from '../../../src/index.ts'
import { findFreePort, startNats, startRedis } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { createPool, startPostgres } from '../../helpers/brokers/postgres.ts'
import { REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { startRedisCluster, startSentinels } from '../../helpers/brokers/redis-cluster.ts'
import { SENTINEL_CLIENTS } from '../../helpers/brokers/redis-topologies.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { range } from '../../helpers/client/sender.ts'
import { startProxy, type Proxy } from '../../helpers/proxy.ts'
import { until } from '../../helpers/until.ts'
import { Page, pathOf, type Route } from '../pages.ts'
import { countBrokerLosses, Shop, startNode, type Query, type ShopNode } from '../shop.ts'

interface Setup {
  /** Those of the writer and the reader. */
  readonly engines: readonly [Engine, Engine]
  /** Stops the messages between the two nodes. */
  readonly fail: () => unknown
  readonly recover: () => unknown
  /** True if no engine notices the fault. */
  readonly isSilent?: boolean
}

interface Broker {
  readonly program: string
  readonly reportsLosses: boolean
  readonly start: (t: Test) => Promise<Setup>
}

const TRAFFIC_MS = 25
const DISTANT_MS = 50

function through (...proxies: Proxy[]): Pick<Setup, 'fail' | 'recover'> {
  return {
    fail () { for (const proxy of proxies) proxy.disconnect() },
    recover () { for (const proxy of proxies) proxy.reconnect() }
  }
}

/** The writer's connections to all servers pass through proxies. */
async function startCluster (t: Test, sharded: boolean): Promise<Setup> {
  const { ports } = await startRedisCluster(t)
  const proxies = await Promise.all(ports.map((port) => startProxy(t, port)))
  const at = (port: number) => ({ host: '127.0.0.1', port })
  const writer = createCluster({
    rootNodes: proxies.map(({ port }) => ({ socket: at(port) })),
    nodeAddressMap: Object.fromEntries(
      proxies.map(({ port, targetPort }) => [`127.0.0.1:${targetPort}`, at(port)])
    )
  }).on('error', () => {})
  const reader = new Cluster(ports.map(at), { lazyConnect: true }).on('error', () => {})
  return {
    engines: [redisEngine(writer, { sharded }), redisEngine(reader, { sharded })],
    ...through(...proxies)
  }
}

const BROKERS: Readonly<Record<string, Broker>> = {
  'a distant Redis that both nodes lose': {
    program: 'redis-server',
    reportsLosses: true,
    async start (t) {
      const proxy = await startProxy(t, (await startRedis(t)).port)
      proxy.delayMs = DISTANT_MS
      const createEngine = (client: string): Engine =>
        redisEngine(REDIS_CLIENTS.find(({ name }) => name === client)!.create(proxy.port))
      return { engines: [createEngine('redis 6'), createEngine('ioredis 6')], ...through(proxy) }
    }
  },
  'a Redis Cluster that the writer loses': {
    program: 'redis-server', reportsLosses: false, start: (t) => startCluster(t, false)
  },
  'a sharded Redis Cluster that the writer loses': {
    program: 'redis-server', reportsLosses: true, start: (t) => startCluster(t, true)
  },
  'Redis Sentinel with a failover': {
    program: 'redis-server',
    reportsLosses: true,
    async start (t) {
      const sentinels = await startSentinels(t)
      const createEngine = (client: string): Engine =>
        redisEngine(SENTINEL_CLIENTS[client]!([sentinels.sentinel.port]))
      return {
        engines: [createEngine('redis 6 sentinel'), createEngine('ioredis 6 sentinel')],
        fail: () => sentinels.master.kill(),
        recover: () => sentinels.untilMasterIs(sentinels.replica)
      }
    }
  },
  'a NATS cluster that loses a distant route': {
    program: 'nats-server',
    reportsLosses: false,
    async start (t) {
      const listenOn = (port: number): string[] =>
        ['--cluster_name', 'shop', '--cluster', `nats://127.0.0.1:${port}`, '--no_advertise']
      const routePort = await findFreePort()
      const first = await startNats(t, listenOn(routePort))
      const route = await startProxy(t, routePort)
      route.delayMs = DISTANT_MS
      const second = await startNats(t, [
        ...listenOn(await findFreePort()), '--routes', `nats://127.0.0.1:${route.port}`
      ])
      const createEngine = async (port: number): Promise<Engine> =>
        natsEngine(await openNats(t, port))
      const engines = [await createEngine(first.port), await createEngine(second.port)] as const
      return { engines, ...through(route), isSilent: true }
    }
  },
  'a PostgreSQL server that the reader loses': {
    program: 'postgres',
    reportsLosses: true,
    async start (t) {
      const { port } = await startPostgres(t)
      const proxy = await startProxy(t, port)
      const createEngine = (port: number): Engine => postgresEngine(createPool(t, port))
      return { engines: [createEngine(port), createEngine(proxy.port)], ...through(proxy) }
    }
  }
}

/** Two nodes, whose clients each send a job every TRAFFIC_MS. */
class BusyShop extends Shop {
  readonly #t: Test
  /** The number of the latest job of each client. Each has its own range. */
  readonly #lastJobs = new Map<Page, number>()
  readonly #timer = setInterval(() => this.#tick(), TRAFFIC_MS)
  ticks = 0

  constructor (t: Test) {
    super()
    this.#t = t
    t.teardown(() => this.stopTraffic())
  }

  async open ({ url }: ShopNode, route: Route, query: Query) {
    const page = new Page(this.#t, url(pathOf(route, query)), { firstWaitMs: 50, maxWaitMs: 500 })
    await until(() => page.price !== undefined)
    const base = (this.#lastJobs.size + 1) * 1_000_000
    this.#lastJobs.set(page, base)
    return {
      page,
      sent: () => range(base + 1, this.#lastJobs.get(page)!),
      handled: () => this.handled.filter((n) => n > base && n < base + 1_000_000)
    }
  }

  /** Waits until each client has sent this many more jobs. */
  async untilSent (count: number): Promise<void> {
    const target = this.ticks + count
    await until(() => this.ticks >= target)
  }

  stopTraffic (): void { clearInterval(this.#timer) }

  #tick (): void {
    this.ticks++
    for (const [page, last] of this.#lastJobs) {
      if (page.send(last + 1)[0] !== 'refused') this.#lastJobs.set(page, last + 1)
    }
  }
}

// Each test has its own broker.
t.jobs = 3

for (const [name, { program, reportsLosses, start }] of Object.entries(BROKERS)) {
  void t.test(`two busy nodes on ${name}`, { skip: skipWithout(program) }, async (t) => {
    const { engines, fail, recover, isSilent = false } = await start(t)
    t.equal(engines[0].reportsLosses ?? false, reportsLosses)
    const shop = new BusyShop(t)
    const writer = await startNode(t, shop, { engine: engines[0] })
    const reader = await startNode(t, shop, { engine: engines[1] })
    const nodes = [writer, reader]
    await until(() => nodes.every(({ websock }) =>
      websock.ready() && websock.stats().presence.nodes === 2))
    const plain = await shop.open(reader, 'plain', { subscribe: 'price', revokeOn: 'bob' })
    const reloading = await shop.open(reader, 'reloading', { subscribe: 'price' })
    const screens = [plain, reloading]
    const areCurrent = (): boolean => screens.every(({ page }) => page.price === shop.price)
    // In a NATS cluster, a subscription is confirmed before the other servers know it.
    await until(async () => {
      shop.raisePrice(writer)
      await shop.untilSent(10)
      return areCurrent()
    })

    await t.test('after revoke has resolved, no message of the user is handled', async (t) => {
      const ann = await shop.open(reader, 'reloading', { revokeOn: 'ann' })
      // Her handler is slower than her client, so she has a queue.
      shop.work = ({ n }) => ann.sent().includes(n) && shop.untilSent(3)
      await until(() => ann.handled().length >= 3)
      shop.banned.add('ann')
      await writer.websock.revoke('ann', { code: 'BANNED' })
      const handled = ann.handled()
      t.ok(ann.sent().length > handled.length)
      await until(() => ann.page.status === 'closed')
      await shop.untilSent(10)
      t.strictSame([ann.handled(), ann.page.ends], [handled, ['4403 BANNED']])
      t.strictSame(screens.map(({ page }) => page.ends), [[], []])
      shop.work = () => {}
    })

    await t.test('a fault leaves no stale screen, missed ban or lost message', async (t) => {
      const eve = await shop.open(reader, 'ignoring', { revokeOn: 'eve' })
      await fail()
      await until(() => isSilent || nodes.some(({ websock }) => !websock.ready()))
      shop.raisePrice(writer)
      shop.banned.add('eve')
      const revoked = t.rejects(writer.websock.revoke('eve'), { code: 'FST_WEBSOCK_UNCONFIRMED' })
      // A loss that ends directly after the start of a node is not noticed.
      await (isSilent ? revoked : shop.untilSent(20))
      t.notOk(areCurrent())
      await recover()

      await until(areCurrent)
      await until(() => eve.page.wasRejected)
      await until(() => nodes.every(({ websock }) => websock.ready()))
      await revoked
      shop.stopTraffic()
      await until(() => screens.every(({ sent, handled }) => handled().length >= sent().length))
      for (const { page, sent, handled } of screens) {
        t.strictSame([handled(), page.failures], [sent(), []])
      }
      t.strictSame(reloading.page.ends, [])
      t.equal(countBrokerLosses(reader) > 0, isSilent)
    })
  })
}
