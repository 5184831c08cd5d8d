import type { WebsocketContext, WebsockOptions } from '../../../src/index.ts'
import { procedure } from '../procedures/server.ts'
import { addUntyped, startServer, type LogLine, type Teardown, type TestServer } from '../server.ts'
import { until } from '../until.ts'

/** What the clients of these tests send, as a message or as the input of a call. */
export interface Job {
  readonly n: number
  readonly text?: unknown
  readonly ref?: string
}

export type Context = WebsocketContext<any, any, any>

export interface SiteSpec {
  /** What the callback or procedure does for the job with this number. By default it returns. */
  readonly script?: Readonly<Record<number, (ws: Context, job: Job) => unknown>>
  /** Runs for each connection, which `index` counts from 0. */
  readonly init?: (index: number, ws: Context) => unknown
  /** More callbacks, such as `guard`. */
  readonly handler?: Readonly<Record<string, (input: any, state: any, ws: Context) => unknown>>
  readonly options?: WebsockOptions
}

const WARN = 40
export const JOB = {
  type: 'object',
  required: ['n'],
  properties: { n: { type: 'integer' }, text: { type: 'string' }, ref: { type: 'string' } }
}

/** A `text` that fails the schema. */
export const INVALID = { not: 'a string' }

/** Builds a question for `ws.ask`. */
export function confirm (ref: string): string {
  return JSON.stringify({ event: 'confirm', ref })
}

export function crash (): never {
  throw new Error('cannot save')
}

/** The successive nodes of an app, whose route records the jobs that reach its callbacks. */
export class Site {
  /** For each connection, the numbers of the jobs that have begun on it. */
  readonly runs: number[][] = []
  readonly connections: Context[] = []
  readonly #t: Teardown
  readonly #spec: SiteSpec
  readonly #nodes: TestServer[] = []

  private constructor (t: Teardown, spec: SiteSpec) {
    this.#t = t
    this.#spec = spec
  }

  static async start (t: Teardown, spec: SiteSpec = {}): Promise<Site> {
    const site = new Site(t, spec)
    await site.#startNode()
    return site
  }

  get node (): TestServer { return this.#nodes.at(-1)! }
  get url (): string { return this.node.url('/') }
  get warnings (): LogLine[] { return this.#logs.filter(({ level }) => level >= WARN) }
  get #logs (): LogLine[] { return this.#nodes.flatMap(({ logs }) => logs) }

  /** Waits until all connections have closed, and adds up the unhandled messages in their logs. */
  async countUnhandled (): Promise<number> {
    const findEnds = (): LogLine[] => this.#logs.filter(({ msg }) => msg === 'websocket closed')
    await until(() => findEnds().length === this.connections.length)
    return findEnds().reduce((sum, line) => sum + Number(line['messagesUnhandled'] ?? 0), 0)
  }

  /** Waits until the first node has read this many messages. */
  untilReceived (count: number): Promise<void> {
    const { websock } = this.#nodes[0]!.app
    return until(() => websock.stats().routes['/']?.messagesReceived === count)
  }

  /** Starts a new node, and begins to drain the old one. */
  async deploy (): Promise<void> {
    const old = this.node
    await this.#startNode()
    const drained = old.app.websock.drain()
    this.#t.teardown(() => drained)
  }

  async #startNode (): Promise<void> {
    const { handler, init, options = {}, script = {} } = this.#spec
    const run = (job: Job, index: number): unknown => {
      this.runs[index]!.push(job.n)
      return script[job.n]?.(this.connections[index]!, job)
    }
    const websocketHandler = {
      ...handler,
      init: async (_args: unknown, ws: Context) => {
        const index = this.connections.push(ws) - 1
        this.runs.push([])
        return await init?.(index, ws) ?? ws.ok(index)
      },
      handleIn: run,
      procedures: {
        save: procedure.mutation({
          input: JOB,
          async handler (job, { state }) {
            await run(job, state)
            return job.n
          }
        }),
        saveBeside: procedure.mutation({
          input: JOB,
          concurrent: true,
          async handler (job, { state }) {
            await run(job, state)
            return job.n
          }
        }),
        watch: procedure.stream({
          input: JOB,
          async * handler (job, { state }) {
            await run(job, state)
            yield job.n
          }
        })
      }
    }
    this.#nodes.push(await startServer(this.#t, (app) => {
      addUntyped(app, { '/': { schema: { websocket: { receive: JOB } }, websocketHandler } })
    }, {
      level: 'info',
      websock: { connectionLogLevel: 'info', ...options },
      fastify: { forceCloseConnections: true }
    }))
  }
}
