// What a page with the default client goes through during a restart, in any browser.
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import type { FastifyInstance } from 'fastify'
import type { Test } from 'tap'
import type { WebsockOptions } from '../../src/index.ts'
import { MemoryNetwork } from '../../src/testing/engines/index.ts'
import { buildApp, listen, startServer, type TestServer } from '../helpers/server.ts'
import { gate, untilAnswered } from '../helpers/until.ts'
import { countFigures } from './figures.ts'
import { startNetwork } from './network.ts'
import { addRoutes, simulateWrite, type Store } from './node.ts'
import type * as Page from './page.ts'
import type { Numbered, Pattern } from './traffic.ts'

/** Evaluates an expression in a tab. It must yield a string, or a promise of one. */
export type Evaluate = (expression: string) => Promise<string>
export type OpenTab = (t: Test, url: string) => Promise<Evaluate>

export interface Departure {
  readonly leave: (tab: Tab) => Promise<unknown>
  /** The event from whose listener the page sends a last message. */
  readonly lastEvent: Page.LeaveEvent
}

export const TRANSPORTS: readonly Page.Transport[] = ['WebSocket', 'long polling']
export const PATTERNS = {
  'steady traffic': { intervalMs: 40, size: 1 },
  bursts: { intervalMs: 1200, size: 30 }
}

/** With more, polling would reach the browser's limit of six connections. */
const CLIENTS = 2
/** Each node handles this many messages of each client before it is replaced. */
const MESSAGES_PER_NODE = 40
/** A limit that a slow machine does not reach. */
const TIMEOUT_MS = 60_000

const HTML = 'text/html; charset=utf-8'
const SCRIPT = buildSync({
  entryPoints: [join(import.meta.dirname, 'page.ts')],
  bundle: true,
  globalName: 'page',
  write: false
}).outputFiles[0]!.text

/** Replaces the node twice while a busy page sends messages and calls. */
export async function restartUnderTraffic (
  t: Test, openTab: OpenTab, transport: Page.Transport, pattern: Pattern
): Promise<void> {
  const site = await Site.start(t, simulateWrite, { closeTimeoutMs: TIMEOUT_MS })
  const tab = new Tab(await openTab(t, site.pageUrl))
  await tab.call('open', site.socketUrl, transport, CLIENTS)

  await tab.call('start', pattern)
  for (let restarts = 0; restarts < 2; restarts++) {
    await site.untilBusy()
    const old = await site.replaceNode()
    await old.app.close()
  }
  await site.untilBusy()

  const figures = countFigures(await tab.call('finish'), site.stored)
  t.hasStrict(figures, { lost: 0, surplus: 0, outOfOrder: 0, unanswered: 0, unsent: 0 })
  t.strictSame(site.warnings, [])
}

/** Leaves the page while a node that is shutting down has set its messages aside for the next. */
export async function leaveDuringShutdown (
  t: Test, openTab: OpenTab, transport: Page.Transport, { leave, lastEvent }: Departure
): Promise<{ site: Site, tab: Tab }> {
  const write = gate()
  const site = await Site.start(t, () => write.opened)
  t.teardown(write.open)
  const tab = new Tab(await openTab(t, site.pageUrl))
  await tab.call('open', site.socketUrl, transport, 1)
  await tab.call('sendAt', lastEvent)
  const old = await site.replaceNode()
  const readStats = () => old.app.websock.stats().routes['/library']!
  const countReceived = () => readStats().messagesReceived
  const receivedBefore = countReceived()

  // The handler of this message keeps the old node from sending its close frame.
  await tab.call('send')
  await waitFor(() => countReceived() > receivedBefore)
  const closing = old.app.close()
  const setAside = await tab.call('send')
  t.equal(setAside.result, 'sent')

  await leave(tab)
  const count = setAside.n + 1
  await waitFor(() => countReceived() >= receivedBefore + count)
  // Until the node knows that the page has left, it would hand the messages back.
  await waitFor(() => readStats().connections.open === 0)
  write.open()
  await closing
  t.strictSame(site.stored.map(({ n }) => n), Array.from({ length: count }, (_, n) => n + 1))
  t.strictSame(site.warnings, [])
  return { site, tab }
}

export class Tab {
  readonly evaluate: Evaluate

  constructor (evaluate: Evaluate) {
    this.evaluate = evaluate
  }

  /** Calls an export of `page.ts`. */
  async call<Name extends keyof typeof Page> (
    name: Name, ...args: Parameters<typeof Page[Name]>
  ): Promise<Awaited<ReturnType<typeof Page[Name]>>> {
    const call = `Promise.resolve(page.${name}(...${JSON.stringify(args)}))`
    return JSON.parse(await this.evaluate(`${call}.then((value) => JSON.stringify(value ?? null))`))
  }

  /** Runs a statement in a later task, so that it may navigate. */
  async run (statement: string): Promise<void> {
    await this.evaluate(`String(setTimeout(() => { ${statement} }))`)
  }
}

/** A server of pages, and nodes behind one address. The nodes relay polls through a broker. */
export class Site {
  /** The messages that the nodes have handled, in the order in which their handlers finished. */
  readonly stored: Numbered[] = []
  pageUrl = ''
  readonly #t: Test
  readonly #write: Store
  readonly #options: WebsockOptions
  readonly #broker = new MemoryNetwork()
  readonly #nodes: TestServer[] = []
  #network = { port: 0, targetPort: 0 }
  #storedByNewest: Numbered[] = []

  private constructor (t: Test, write: Store, options: WebsockOptions) {
    this.#t = t
    this.#write = write
    this.#options = options
  }

  static async start (t: Test, write: Store, options: WebsockOptions = {}): Promise<Site> {
    const site = new Site(t, write, options)
    site.pageUrl = await servePages(t)
    site.#network = await startNetwork(t, (await site.#startNode()).port)
    return site
  }

  get socketUrl (): string { return `ws://127.0.0.1:${this.#network.port}/library` }

  get warnings (): unknown[] { return this.#nodes.flatMap(({ logs }) => logs) }

  /** Sends new connections to a new node, and returns the old one, which is still running. */
  async replaceNode (): Promise<TestServer> {
    const old = this.#nodes.at(-1)!
    this.#network.targetPort = (await this.#startNode()).port
    return old
  }

  /** Waits until the newest node has handled some messages of each client. */
  async untilBusy (): Promise<void> {
    for (let id = 0; id < CLIENTS; id++) {
      await waitFor(() =>
        this.#storedByNewest.filter(({ client }) => client === id).length >= MESSAGES_PER_NODE)
    }
  }

  async #startNode (): Promise<TestServer> {
    const storedByNode: Numbered[] = []
    const store: Store = async (message) => {
      await this.#write(message)
      this.stored.push(message)
      storedByNode.push(message)
    }
    const node = await startServer(this.#t, (app) => addRoutes(app as FastifyInstance, store), {
      fastify: { forceCloseConnections: true },
      websock: {
        terminateTimeoutMs: TIMEOUT_MS,
        drain: { timeoutMs: TIMEOUT_MS },
        longPolling: true,
        checkOrigin: [new URL(this.pageUrl).origin],
        engine: this.#broker.createEngine(),
        ...this.#options
      }
    })
    await node.app.websock.engineReady()
    this.#nodes.push(node)
    this.#storedByNewest = storedByNode
    return node
  }
}

async function servePages (t: Test): Promise<string> {
  const { app } = buildApp(t, { fastify: { forceCloseConnections: true } })
  app.get('/', (_request, reply) => reply.type(HTML).send(`<script>${SCRIPT}</script>`))
  app.get('/other', (_request, reply) => reply.type(HTML).send('Another page'))
  return (await listen(app)).http('/')
}

async function waitFor (condition: () => boolean): Promise<void> {
  await untilAnswered(async () => condition() || String(condition), (is) => is === true, TIMEOUT_MS)
}
