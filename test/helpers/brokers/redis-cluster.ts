import { slotOf } from '../../../src/engines/redis/slot.ts'
import { startBroker, findFreePort, REDIS, type Broker, type Program } from '../brokers.ts'
import type { Teardown } from '../server.ts'
import { untilAnswered } from '../until.ts'
import { connectAdmin, type RedisAdmin } from './redis-clients.ts'

const MASTERS = 3
const SLOTS = 16_384
const NODE_TIMEOUT_MS = 1_000

type Owner = readonly [host: string, port: number, id: string]
type Shard = readonly [firstSlot: number, lastSlot: number, owner: Owner]
type Node = Broker & { busPort: number, admin: RedisAdmin }

const isUp = (info: string): boolean => info.includes('cluster_state:ok')

const ownerOf = (slot: number, shards: readonly Shard[]): Owner | undefined =>
  shards.find(([first, last]) => first <= slot && slot <= last)?.[2]

/** Polls a node until its reply is the expected one. */
const until = (
  { admin }: Node, isWanted: (answer: string) => boolean, ...command: string[]
): Promise<string> =>
  admin.until(() => admin.ask<string>(...command).catch(String), isWanted, 30_000)

/** A Redis Cluster of three masters with a replica each, on 127.0.0.1. */
export class RedisCluster {
  readonly nodes: Node[]

  constructor (nodes: Node[]) {
    this.nodes = nodes
  }

  get ports (): number[] { return this.nodes.map(({ port }) => port) }

  ask <T>(...command: string[]): Promise<T[]> {
    return Promise.all(this.nodes.map(({ admin }) => admin.ask<T>(...command)))
  }

  /** Resolves when a client has requested the cluster's state a few times. */
  async untilAsked (): Promise<void> {
    const countCalls = async (): Promise<number> => {
      const stats = (await this.ask<string>('INFO', 'commandstats')).join()
      const calls = [...stats.matchAll(/cmdstat_cluster\S*:calls=(\d+)/g)]
      return calls.reduce((sum, [, count]) => sum + Number(count), 0)
    }
    const before = await countCalls()
    await this.nodes[0]?.admin.until(countCalls, (count) => count > before + 4)
  }

  /**
   * Resolves when every node reports the cluster as up, and every replica is linked to its master.
   */
  async untilUp (): Promise<void> {
    for (const node of this.nodes) {
      await until(node, isUp, 'CLUSTER', 'INFO')
      await until(node, (nodes) => !/fail|handshake|noaddr/.test(nodes) &&
        nodes.match(/master - /g)?.length === MASTERS, 'CLUSTER', 'NODES')
      await until(node, (info) => /role:master|master_link_status:up/.test(info),
        'INFO', 'replication')
    }
  }

  async restart (): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()))
    await Promise.all(this.nodes.map((node) => node.start()))
    await this.untilUp()
  }

  async freeze (): Promise<void> { await Promise.all(this.nodes.map((node) => node.freeze())) }

  async thaw (): Promise<void> {
    for (const node of this.nodes) node.thaw()
    await this.untilUp()
  }

  async masters (): Promise<Node[]> {
    const roles = await Promise.all(
      this.nodes.map(({ admin }) => admin.ask<string[]>('ROLE').catch(() => []))
    )
    return this.nodes.filter((_node, i) => roles[i]?.[0] === 'master')
  }

  /** Adds a master without slots. */
  async addMaster (t: Teardown): Promise<Owner> {
    const node = await startClusterNode(t)
    await meet(this.nodes[0], node)
    const id = await node.admin.ask<string>('CLUSTER', 'MYID')
    this.nodes.push(node)
    for (const each of this.nodes) {
      await until(each, (list) => list.includes(id) && !list.includes('handshake'),
        'CLUSTER', 'NODES')
    }
    await until(node, isUp, 'CLUSTER', 'INFO')
    return ['127.0.0.1', node.port, id]
  }

  /** Migrates a slot like `redis-cli --cluster reshard`, and calls `happen` after each step. */
  async moveSlot (slot: number, happen: () => unknown = () => {}, empty?: Owner): Promise<void> {
    await this.#untilAgreed(slot)
    const shards = await this.nodes[0]?.admin.ask<Shard[]>('CLUSTER', 'SLOTS') ?? []
    const from = ownerOf(slot, shards)
    const to = empty ?? shards.find(([, , [, port]]) => port !== from?.[1])?.[2]
    if (from === undefined || to === undefined) throw new Error(`no masters for slot ${slot}`)
    const ask = <T>([, port]: Owner, ...command: string[]): Promise<T> =>
      (this.nodes[this.ports.indexOf(port)] as Node).admin.ask<T>(...command)
    const setSlot = (owner: Owner, ...state: string[]): Promise<unknown> =>
      ask(owner, 'CLUSTER', 'SETSLOT', `${slot}`, ...state)
    await setSlot(to, 'IMPORTING', from[2])
    await setSlot(from, 'MIGRATING', to[2])
    const happening = [happen()]
    for (const key of await ask<string[]>(from, 'CLUSTER', 'GETKEYSINSLOT', `${slot}`, '1000')) {
      await ask(from, 'MIGRATE', '127.0.0.1', `${to[1]}`, key, '0', '5000')
      happening.push(happen())
    }
    await Promise.all(happening)
    for (const owner of [to, from]) {
      await setSlot(owner, 'NODE', to[2])
      await happen()
    }
  }

  /**
   * Resolves when all nodes know the same epoch, and the same owner of a slot. A master that
   * imports a slot before that may claim it with an outdated epoch. It then gives the slot back to
   * the former owner, and the two redirect clients to each other forever.
   */
  async #untilAgreed (slot: number): Promise<void> {
    const readView = async ({ admin }: Node): Promise<string> => {
      const info = await admin.ask<string>('CLUSTER', 'INFO')
      const owner = ownerOf(slot, await admin.ask<Shard[]>('CLUSTER', 'SLOTS'))
      return `${/cluster_current_epoch:\d+/.exec(info)?.[0]} owner:${owner?.[1]}`
    }
    const readViews = (): Promise<string[]> => Promise.all(this.nodes.map(readView))
    await untilAnswered(readViews, (views) => new Set(views).size === 1, 30_000)
  }

  async moveUsedSlots (): Promise<void> {
    const keys = new Set((await this.ask<string[]>('KEYS', '*')).flat())
    for (const slot of new Set([...keys].map(slotOf))) await this.moveSlot(slot)
  }

  /** Kills a master. Resolves when its replica has been promoted. */
  async failOver (): Promise<Broker> {
    const [master] = await this.masters()
    if (master === undefined) throw new Error('no master')
    await master.kill()
    const others = this.nodes.filter((node) => node !== master)
    await others[0]?.admin.until(
      async () => (await this.masters()).length, (count) => count === MASTERS, 30_000
    )
    for (const node of others) await until(node, isUp, 'CLUSTER', 'INFO')
    return master
  }
}

export async function startRedisCluster (t: Teardown): Promise<RedisCluster> {
  const nodes = await Promise.all(Array.from({ length: 2 * MASTERS }, () => startClusterNode(t)))
  const startOf = (master: number): number => Math.floor(master * SLOTS / MASTERS)
  for (const [i, { admin }] of nodes.slice(0, MASTERS).entries()) {
    await admin.ask('CLUSTER', 'SET-CONFIG-EPOCH', `${i + 1}`)
    await admin.ask('CLUSTER', 'ADDSLOTSRANGE', `${startOf(i)}`, `${startOf(i + 1) - 1}`)
  }
  for (const node of nodes.slice(1)) await meet(nodes[0], node)
  const all = `cluster_known_nodes:${nodes.length}`
  for (const node of nodes) await until(node, (info) => info.includes(all), 'CLUSTER', 'INFO')
  for (const [i, node] of nodes.slice(MASTERS).entries()) {
    const id = await nodes[i]?.admin.ask<string>('CLUSTER', 'MYID') ?? ''
    await until(node, (list) => list.includes(id) && !/handshake/.test(list), 'CLUSTER', 'NODES')
    await node.admin.ask('CLUSTER', 'REPLICATE', id)
  }
  const cluster = new RedisCluster(nodes)
  await cluster.untilUp()
  return cluster
}

/** Starts a server in cluster mode that has no slots yet. */
export async function startClusterNode (t: Teardown): Promise<Node> {
  let busPort = 0
  const program: Program = {
    ...REDIS,
    args: (port, folder) => [
      ...REDIS.args(port, folder), '--cluster-enabled', 'yes', '--cluster-port', `${busPort}`,
      '--cluster-node-timeout', `${NODE_TIMEOUT_MS}`, '--cluster-replica-validity-factor', '0',
      '--repl-diskless-sync-delay', '0', '--cluster-allow-replica-migration', 'no'
    ]
  }
  // Each attempt gets a new bus port, because that may be the one that was taken.
  const broker = await startBroker(t, program, async () => { busPort = await findFreePort() })
  return Object.assign(broker, { busPort, admin: await connectAdmin(t, broker.port) })
}

async function meet (one: Node | undefined, { port, busPort }: Node): Promise<void> {
  await one?.admin.ask('CLUSTER', 'MEET', '127.0.0.1', `${port}`, `${busPort}`)
}

/** A master with a replica, and one sentinel that monitors them as `main`. */
export class RedisSentinels {
  readonly master: Broker
  readonly replica: Broker
  readonly sentinel: Broker
  readonly #admin: RedisAdmin

  constructor (master: Broker, replica: Broker, sentinel: Broker, admin: RedisAdmin) {
    this.master = master
    this.replica = replica
    this.sentinel = sentinel
    this.#admin = admin
  }

  async untilMasterIs (broker: Broker): Promise<void> {
    const ask = () => this.#admin.ask<string[]>('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'main')
    await this.#admin.until(ask, ([, port]) => Number(port) === broker.port, 30_000)
  }

  async ask (t: Teardown, ...command: string[]): Promise<void> {
    for (const { port } of [this.master, this.replica]) {
      await (await connectAdmin(t, port)).ask(...command)
    }
  }

  /** Restarts the master while the sentinel is frozen, so that it stays the master. */
  async restart (): Promise<void> {
    await this.sentinel.freeze()
    await this.master.restart()
    this.sentinel.thaw()
    await this.untilMasterIs(this.master)
  }

  async freeze (): Promise<void> {
    await Promise.all([this.sentinel, this.replica, this.master].map((broker) => broker.freeze()))
  }

  thaw (): void { for (const broker of [this.master, this.replica, this.sentinel]) broker.thaw() }

  /** Kills the master. Resolves when the replica is promoted and the old master replicates it. */
  async replaceMaster (): Promise<void> {
    const [, port] = await this.#admin.ask<string[]>('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'main')
    const isFirst = Number(port) === this.master.port
    const dead = isFirst ? this.master : this.replica
    await dead.kill()
    await this.untilMasterIs(isFirst ? this.replica : this.master)
    await dead.start()
    await this.untilReplicaIsKnown()
  }

  async untilReplicaIsKnown (): Promise<void> {
    await this.#admin.until(
      () => this.#admin.ask<unknown[]>('SENTINEL', 'REPLICAS', 'main'),
      (replicas) => replicas.length === 1 && !/s_down|disconnected/.test(JSON.stringify(replicas)),
      30_000
    )
  }

  async failOver (): Promise<void> {
    await this.master.kill()
    await this.untilMasterIs(this.replica)
  }
}

export async function startSentinels (t: Teardown): Promise<RedisSentinels> {
  const master = await startBroker(t, REDIS)
  const replica = await startBroker(t, {
    ...REDIS,
    args: (port, folder) => [...REDIS.args(port, folder), '--replicaof', `127.0.0.1 ${master.port}`]
  })
  const sentinel = await startBroker(t, {
    ...REDIS,
    args: (port) => ['sentinel.conf', '--sentinel', '--port', `${port}`, '--bind', '127.0.0.1'],
    ready: /monitor master/
  }, [
    `sentinel monitor main 127.0.0.1 ${master.port} 1`,
    'sentinel down-after-milliseconds main 1000',
    'sentinel failover-timeout main 5000',
    'sentinel resolve-hostnames no'
  ].join('\n'))
  const admin = await connectAdmin(t, sentinel.port)
  const sentinels = new RedisSentinels(master, replica, sentinel, admin)
  await sentinels.untilReplicaIsKnown()
  return sentinels
}
