import { startNats, startRedis } from '../../helpers/brokers.ts'
import { openNats } from '../../helpers/brokers/engines.ts'
import { REDIS_CLIENTS } from '../../helpers/brokers/redis-clients.ts'
import { skipWithout } from '../../helpers/browser.ts'
import { loadBuilt } from '../../helpers/built.ts'
import type { Teardown } from '../../helpers/server.ts'
import { until } from '../../helpers/until.ts'
import { startGossip, type GossipOptions, type GossipServer } from './server.ts'

const BARRIER = 'test barrier'

type StartEngine = () => Promise<unknown>

/** Nodes in this process that form one network. */
export class GossipNetwork {
  readonly nodes: readonly GossipServer[]
  /** For each node, how many barriers it has received from each other node. */
  readonly #passed: number[][] = []
  #barriers = 0

  constructor (nodes: readonly GossipServer[]) {
    this.nodes = nodes
  }

  static async start (
    t: Teardown, engines: readonly StartEngine[], options: GossipOptions
  ): Promise<GossipNetwork> {
    const nodes: GossipServer[] = []
    for (const start of engines) {
      const engine = await start()
      const websock = engine === undefined ? {} : { engine }
      nodes.push(await startGossip(t, { ...options, websock }))
    }
    const network = new GossipNetwork(nodes)
    for (const { app } of nodes) {
      const passed = nodes.map(() => 0)
      network.#passed.push(passed)
      app.websock.subscribe(BARRIER, { handleInfo: (from: number) => { passed[from]!++ } })
    }
    for (const { app } of nodes) await app.websock.subscriptionReady(BARRIER)
    return network
  }

  pass (ms: number): void {
    for (const node of this.nodes) node.pass(ms)
  }

  /**
   * Waits until each node has received all earlier publications. Relies on the broker's ordering.
   */
  async settle (): Promise<void> {
    if (this.nodes.length === 1) return
    const all = ++this.#barriers
    for (const [from, { app }] of this.nodes.entries()) app.websock.publish(BARRIER, from)
    await until(() => this.#passed.flat().every((count) => count >= all), 'all publications')
  }
}

export interface NetworkKind {
  readonly name: string
  readonly skip: string | false
  readonly open: (t: Teardown) => Promise<readonly StartEngine[]>
}

export const ONE_NODE: NetworkKind = {
  name: 'one node', skip: false, open: async () => [async () => undefined]
}

export const TWO_NODES: readonly NetworkKind[] = [
  {
    name: 'two nodes on Redis',
    skip: skipWithout('redis-server'),
    async open (t) {
      const { port } = await startRedis(t)
      const { redisEngine } = loadBuilt('fastify-websock/redis')
      return Array(2).fill(async () => redisEngine(REDIS_CLIENTS[0]?.create(port)))
    }
  },
  {
    name: 'two nodes on NATS',
    skip: skipWithout('nats-server'),
    async open (t) {
      const { port } = await startNats(t)
      const { natsEngine } = loadBuilt('fastify-websock/nats')
      return Array(2).fill(async () => natsEngine(await openNats(t, port)))
    }
  }
]
