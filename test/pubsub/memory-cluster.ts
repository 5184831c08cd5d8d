import type { Test } from 'tap'
import type { WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { injectWebSocket } from '../../src/testing/index.ts'
import { exactTest, type FrozenClock } from '../helpers/frozen-clock.ts'
import { FaultyLink } from './faulty-link.ts'
import { Page, pathOf, PlainClient, type Route } from './pages.ts'
import { Shop, startJob, startNode, type procedures, type Query, type ShopNode } from './shop.ts'

export type LinkedNode = ShopNode & { readonly link: FaultyLink }

interface ClusterOptions {
  /** Whether the engines have a log. */
  readonly log?: boolean
  /** False for engines that lack the property. Default true. */
  readonly reportsLosses?: boolean
}

/** After this long, a node that has connected notices a loss inside the broker. */
const DISCOVERY_MS = 4_000
/** Longer than two rounds of gaps, and than the others wait for a silent node. */
const SETTLE_MS = 20_000
/** A client first reconnects after 10 ms. */
const BACKOFF = { firstWaitMs: 20, maxWaitMs: 2_000 }

/** Runs a test on a cluster without nodes. Its clock is that of `exactTest`. */
export function clusterTest (
  title: string,
  options: ClusterOptions,
  run: (t: Test, cluster: MemoryCluster) => Promise<void>
): void {
  exactTest(title, (t, clock) => {
    // Removes the jitter from the backoff of clients.
    t.intercept(Math, 'random', { value: () => 0.5 })
    return run(t, new MemoryCluster(t, clock, options))
  })
}

/** Nodes, clients and a broker that all communicate in memory, so no step races the clock. */
export class MemoryCluster {
  readonly clock: FrozenClock
  readonly shop = new Shop()
  readonly network: MemoryNetwork
  readonly #t: Test
  readonly #reportsLosses: boolean

  constructor (t: Test, clock: FrozenClock, options: ClusterOptions) {
    this.clock = clock
    this.#t = t
    this.network = new MemoryNetwork({ log: options.log })
    this.#reportsLosses = options.reportsLosses ?? true
  }

  createLink (): FaultyLink { return new FaultyLink(this.network, this.#reportsLosses) }

  /** Starts a node. No time passes, so it does not know the others yet. */
  async add (options: WebsockOptions = {}, link = this.createLink()): Promise<LinkedNode> {
    return { ...await startNode(this.#t, this.shop, { engine: link.engine, ...options }), link }
  }

  /** Like `add`, for a node without WebSocket routes. */
  async addJob (link = this.createLink()): Promise<LinkedNode> {
    return { ...await startJob(this.#t, link.engine), link }
  }

  /** Starts two nodes, and waits until their start is over. Most clients connect to `reader`. */
  async startTwo (options: WebsockOptions = {}) {
    const nodes = { writer: await this.add(options), reader: await this.add(options) }
    await this.clock.advance(DISCOVERY_MS)
    return nodes
  }

  /** Connects the library's client, without waiting for it. */
  dial ({ app }: ShopNode, route: Route, query: Query): Page {
    const url = `ws://localhost${pathOf(route, query)}`
    return new Page(this.#t, url, { WebSocket: injectWebSocket(app), ...BACKOFF })
  }

  /** Connects the library's client, and waits for the result of `init`. */
  async open (node: ShopNode, route: Route, query: Query): Promise<Page> {
    const page = this.dial(node, route, query)
    await this.until(() => page.prices.length > 0)
    return page
  }

  /** Connects a client that never reconnects, and waits for the result of `init` or the close. */
  async openPlain (node: ShopNode, route: Route, query: Query): Promise<PlainClient> {
    const client = new PlainClient(this.#t, node, pathOf(route, query))
    await this.until(() => client.frames.length > 0 || client.end !== undefined)
    return client
  }

  /** Makes a call on a new connection, and waits for its first frame. */
  async call (node: ShopNode, path: keyof typeof procedures, input: string): Promise<PlainClient> {
    const client = new PlainClient(this.#t, node, '/calls')
    await this.until(() => client.isOpen)
    client.send({ $call: path, kind: path === 'download' ? 'stream' : 'join', ref: 1, input })
    await this.until(() => client.frames.length > 0)
    return client
  }

  /** Lets time pass until the condition is true, and returns how many milliseconds that took. */
  async until (condition: () => boolean): Promise<number> {
    await this.flush()
    return this.clock.runUntil(condition)
  }

  /** Like `until`, until the promise has settled. It may also reject. */
  time (promise: Promise<unknown>): Promise<number> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => { isSettled = true })
    return this.until(() => isSettled)
  }

  /** Lets time pass until the promise has settled, and returns it. */
  async finish<Result> (promise: Promise<Result>): Promise<Result> {
    await this.time(promise)
    return promise
  }

  /** Delivers what is in flight. No time passes. */
  async flush (): Promise<void> {
    for (let round = 0; round < 3; round++) await this.clock.advance(0)
  }

  async pass (ms: number): Promise<void> {
    await this.flush()
    await this.clock.advance(ms)
    await this.flush()
  }

  /** Lets so much time pass that every delayed effect of a fault has happened. */
  settle (): Promise<void> { return this.pass(SETTLE_MS) }
}
