import {
  createProcedure, topic, typed, type Engine, type WebsockOptions
} from '../../src/index.ts'
import { JOB, type Context, type Job } from '../helpers/client/site.ts'
import { addUntyped, startServer, type Teardown } from '../helpers/server.ts'

export interface Price { readonly price: number }

/** What `init` calls, with which topics. `follow` takes the name of a kept topic. */
export interface Query {
  readonly revokeOn?: string | readonly string[]
  readonly subscribe?: string
  readonly follow?: string
}

export type ShopNode = Awaited<ReturnType<typeof startNode>>

export const MISSED = '1012 messages missed'
export const CHECK_AGAIN = '1012 check again'
export const BROKER_AWAY = '1013 broker away'
export const REVOKED = '4403 revoked'
export const UNCONFIRMED = { code: 'FST_WEBSOCK_UNCONFIRMED' }

const PRICE = { type: 'object', required: ['price'], properties: { price: { type: 'integer' } } }

export function kept (name: string) {
  return topic<{ Message: Price }>(name, { keep: { messages: 100, ms: 600_000 } })
}

/** The database that the nodes of an app share, and a record of what their handlers have done. */
export class Shop {
  price = 0
  /** The hook rejects a request whose `revokeOn` is one of these. */
  readonly banned = new Set<unknown>()
  /** The numbers of the jobs that have begun. */
  readonly handled: number[] = []
  /** The calls of `handleInfo`, `handleDrain` and `terminate`. */
  readonly events: string[] = []
  readonly connections: Context[] = []
  /** When a join of `/views` has loaded the price, in ms of `performance.now()`. */
  readonly loads: number[] = []
  /** Runs in the hook, after its check. */
  afterCheck: () => unknown = () => {}
  /** Runs in the `handleGap` of `/reloading`, after it has read the price. */
  afterReload: () => unknown = () => {}
  /** Runs in `handleDrain`. */
  onDrain: () => void = () => {}
  /** What the handler does for a job. */
  work: (job: Job) => unknown = () => {}

  /** Stores the next price, and broadcasts it from a node. */
  raisePrice ({ websock }: ShopNode, name = 'price'): void {
    websock.broadcast(name, { price: ++this.price })
  }
}

/**
 * Starts a node whose routes send the price in `init`, and differ in their `handleGap`: `/plain`
 * has none, `/reloading` sends the price again, and `/ignoring` has an empty one.
 */
export async function startNode (t: Teardown, shop: Shop, options: WebsockOptions = {}) {
  const route = (callbacks: object) => ({
    schema: { websocket: { receive: JOB, send: PRICE } },
    preHandler: createCheck(shop),
    websocketHandler: { ...createHandler(shop), ...callbacks }
  })
  async function reload (_gap: unknown, _state: unknown, ws: Context) {
    const { price } = shop
    await shop.afterReload()
    return ws.push({ price })
  }
  const server = await startServer(t, (app) => {
    addUntyped(app, {
      '/plain': route({}),
      '/reloading': route({ handleGap: reload }),
      '/ignoring': route({ handleGap () {} }),
      '/calls': { schema: { websocket: {} }, websocketHandler: { procedures } },
      '/views': { schema: { websocket: {} }, websocketHandler: { procedures: createViews(shop) } }
    })
    app.get('/report', async () => {
      await shop.work({ n: 0 })
      return 'done'
    })
  }, { websock: options, fastify: { forceCloseConnections: true } })
  return { ...server, websock: server.app.websock }
}

/** Starts a node without WebSocket routes. */
export async function startJob (t: Teardown, engine: Engine): Promise<ShopNode> {
  const server = await startServer(t, () => {}, { websock: { engine } })
  return { ...server, websock: server.app.websock }
}

/** Counts the warnings about a loss inside the broker. */
export function countBrokerLosses ({ logs }: ShopNode): number {
  return logs.filter(({ level, msg }) =>
    level === 40 && msg.startsWith('the broker has lost messages of another node: ')).length
}

function createCheck (shop: Shop) {
  return async ({ query }: { query: Query }): Promise<void> => {
    if (shop.banned.has(query.revokeOn)) {
      throw Object.assign(new Error('banned'), { statusCode: 403 })
    }
    await shop.afterCheck()
  }
}

function createHandler (shop: Shop) {
  return {
    async init ({ query }: { query: Query }, ws: Context) {
      const { revokeOn = [], subscribe, follow } = query
      shop.connections.push(ws)
      for (const name of [revokeOn].flat()) ws.revokeOn(name)
      if (subscribe !== undefined) {
        ws.subscribe(subscribe)
        await ws.subscriptionReady(subscribe)
      }
      if (follow !== undefined) await ws.follow(kept(follow))
      return ws.push({ price: shop.price })
    },
    async handleIn (job: Job) {
      shop.handled.push(job.n)
      await shop.work(job)
    },
    handleInfo () { shop.events.push('handleInfo') },
    handleDrain () {
      shop.events.push('handleDrain')
      shop.onDrain()
    },
    terminate ({ type }: { type: string }) { shop.events.push(`terminate ${type}`) }
  }
}

const procedure = createProcedure()
const schemas = { input: typed<string>(), message: typed<Price>() }
const errors = { REMOVED: typed<{ by: string }>() }

/** The input of each is the name of a topic. */
export const procedures = {
  watch: procedure.join({
    ...schemas, errors, async handler (name, call) { await call.subscribe(name) }
  }),
  hold: procedure.join({
    ...schemas, errors, async handler (name, call) { await call.revokeOn(name) }
  }),
  tail: procedure.join({
    ...schemas, errors, async handler (name, call) { await call.follow(kept(name)) }
  }),
  download: procedure.stream({
    ...schemas,
    errors,
    async * handler (name, { revokeOn, signal }) {
      await revokeOn(name)
      yield { price: 0 }
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
    }
  })
}

/** Joins with `reloadAfterCrash`, which return the price. The input is the name of a topic. */
export function createViews (shop: Shop) {
  const view = (hold: (name: string, call: any) => Promise<unknown>) => procedure.join({
    ...schemas,
    reloadAfterCrash: true,
    async handler (name, call) {
      await hold(name, call)
      shop.loads.push(performance.now())
      return { price: shop.price }
    }
  })
  return {
    watch: view((name, call) => call.subscribe(name)),
    hold: view((name, call) => call.revokeOn(name)),
    tail: view((name, call) => call.follow(kept(name))),
    all: view((name, call) => Promise.all([
      call.subscribe(name), call.subscribe('other'), call.revokeOn(name), call.follow(kept('log'))
    ]))
  }
}
