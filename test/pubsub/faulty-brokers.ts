import { readdirSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as later } from 'node:timers/promises'
import { createFolder, startNats } from '../helpers/brokers.ts'
import { startRedisCluster, startSentinels } from '../helpers/brokers/redis-cluster.ts'
import { startRedisPair } from '../helpers/brokers/redis-pair.ts'
import { startProxy, type Proxy } from '../helpers/proxy.ts'
import type { Teardown } from '../helpers/server.ts'
import { startServerProcess, type ServerProcess } from '../helpers/server-process.ts'
import { untilAnswered } from '../helpers/until.ts'

export interface FaultyBroker {
  readonly name: string
  readonly ports: readonly number[]
  /** Additional environment variables for the nodes. */
  readonly env?: Readonly<Record<string, string>>
  /** Kills and restarts the broker, or one of its masters. Resolves when all servers are up. */
  restart (): Promise<void>
  /** Promotes another server to master. For `ms`, both servers are masters (a split brain). */
  swapRoles? (ms: number): Promise<void>
  /** Takes a backup, and after `ms` restarts the broker from it. */
  restore? (ms: number): Promise<void>
  moveSlots? (): Promise<void>
  pause (ms: number): Promise<void>
}

type Start = (t: Teardown) => Promise<Omit<FaultyBroker, 'name'>>

/** The start function for each value of the nodes' BROKER environment variable. */
const STARTS: Readonly<Record<string, Start>> = {
  async redis (t) {
    const pair = await startRedisPair(t)
    return {
      ports: [pair.port],
      restart: () => pair.master.restart(),
      pause: (ms) => pause(pair.master, ms),
      async swapRoles (ms) {
        await pair.promoteOther()
        await later(ms)
        await pair.demoteFormer()
      },
      async restore (ms) {
        await pair.ask('SAVE')
        await later(ms)
        await pair.master.restart()
        await rm(join(pair.master.folder, 'dump.rdb'))
      }
    }
  },
  async 'redis sentinels' (t) {
    const sentinels = await startSentinels(t)
    return {
      ports: [sentinels.sentinel.port],
      restart: () => sentinels.replaceMaster(),
      pause: (ms) => pause(sentinels, ms)
    }
  },
  'redis cluster': startCluster,
  'redis cluster, sharded': startCluster,
  async nats (t) {
    const broker = await startNats(t)
    return {
      ports: [broker.port], restart: () => broker.restart(), pause: (ms) => pause(broker, ms)
    }
  }
}

export const FAULTY_BROKERS = Object.fromEntries(Object.entries(STARTS).map(([name, start]) => [
  name, {
    program: name === 'nats' ? 'nats-server' : 'redis-server',
    start: async (t: Teardown): Promise<FaultyBroker> => ({ name, ...await start(t) })
  }
]))

async function pause (
  broker: { freeze (): Promise<void>, thaw (): unknown } | undefined, ms: number
): Promise<void> {
  await broker?.freeze()
  await later(ms)
  broker?.thaw()
}

async function startCluster (t: Teardown): ReturnType<Start> {
  const cluster = await startRedisCluster(t)
  return {
    ports: cluster.ports,
    async restart () {
      await (await cluster.failOver()).start()
      await cluster.untilUp()
    },
    moveSlots: () => cluster.moveUsedSlots(),
    async pause (ms) {
      await pause((await cluster.masters())[0], ms)
      await cluster.untilUp()
    }
  }
}

/** The local engine's folder of sockets, in place of a broker. A restart deletes the sockets. */
export async function startLocal (t: Teardown): Promise<FaultyBroker> {
  const folder = createFolder(t)
  return {
    name: 'local',
    ports: [],
    env: { FOLDER: folder },
    async restart () {
      // A leading dot marks a socket that is not listening yet.
      const names = readdirSync(folder).filter((name) => !name.startsWith('.'))
      for (const name of names) rmSync(join(folder, name), { force: true })
    },
    pause: later
  }
}

/** The local engine with message history. Its SQLite file takes the role of the broker. */
export async function startSqlite (t: Teardown): Promise<FaultyBroker> {
  const folder = createFolder(t)
  return {
    name: 'sqlite',
    ports: [],
    env: { FOLDER: folder },
    async restart () {
      const files = readdirSync(folder).filter((name) => name.startsWith('log.db'))
      for (const name of files) rmSync(join(folder, name), { force: true })
    },
    async pause (ms) {
      const other = new DatabaseSync(join(folder, 'log.db'))
      other.exec('PRAGMA busy_timeout = 5000; BEGIN IMMEDIATE')
      await later(ms)
      other.close()
    }
  }
}

/** Creates the proxies between one node and the broker. */
async function createPath (t: Teardown, { name, ports, env }: FaultyBroker) {
  const proxies = await Promise.all(ports.map((port) => startProxy(t, port)))
  const each = (isClosed: boolean, act: (proxy: Proxy) => void) => () => {
    for (const proxy of proxies) {
      proxy.isClosed = isClosed
      act(proxy)
    }
  }
  const addresses = ports.map((port, i) =>
    [`127.0.0.1:${port}`, { host: '127.0.0.1', port: proxies[i]?.port }])
  return {
    env: {
      ...env,
      BROKER: name,
      BROKER_PORTS: JSON.stringify(proxies.map(({ port }) => port)),
      BROKER_ADDRESSES: JSON.stringify(Object.fromEntries(addresses))
    },
    /** Drops all bytes without closing a connection. */
    blackHole: each(true, (proxy) => proxy.blackHole()),
    /** Resets all connections, and forwards no new ones. */
    disconnect: each(true, (proxy) => proxy.cut()),
    /** Ends the partition: accepts new connections and drops the old ones. */
    heal: each(false, (proxy) => proxy.cut())
  }
}

/** Fixture processes that share a broker, each through its own proxies. */
export class FaultyNodes {
  readonly t: Teardown
  readonly broker: FaultyBroker
  readonly fixture: string
  readonly env: Readonly<Record<string, string>>
  readonly nodes: ServerProcess[] = []
  readonly paths: Array<Awaited<ReturnType<typeof createPath>>> = []
  /** When nodes were killed, by process id. */
  readonly diedAt = new Map<number, number>()

  constructor (
    t: Teardown, broker: FaultyBroker, fixture: string, env: Readonly<Record<string, string>> = {}
  ) {
    this.t = t
    this.broker = broker
    this.fixture = fixture
    this.env = env
  }

  async open (count: number): Promise<void> {
    for (let index = 0; index < count; index++) {
      this.paths.push(await createPath(this.t, this.broker))
      await this.#start(index)
    }
    await this.untilReady()
  }

  async kill (index: number): Promise<void> {
    const node = this.nodes[index] as ServerProcess
    node.child.kill('SIGKILL')
    await node.exited
    this.diedAt.set(node.child.pid ?? 0, Date.now())
    await this.#start(index)
  }

  /** Resolves when all nodes are ready. On a busy machine that may take long after a fault. */
  async untilReady (): Promise<void> {
    await untilAnswered(() => Promise.all(this.nodes.map((node) => node.ask<boolean>('is ready'))),
      (areReady) => areReady.every(Boolean), 60_000)
  }

  async #start (index: number): Promise<void> {
    const env = { ...this.env, ...this.paths[index]?.env }
    this.nodes[index] = await startServerProcess(this.t, this.fixture, [], env)
  }
}
