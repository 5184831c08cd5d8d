import * as tanstack from '@tanstack/react-query'
import { WebSocket } from 'ws'
import {
  connect, createApi, infiniteQueryOf, queryOf, refetchOn,
  type Api, type ClientOptions, type RefetchMessage, type RefetchOnOptions
} from '../../../src/client/index.ts'
import { createProcedure, topic, typed, type WebsockOptions } from '../../../src/index.ts'
import { startServer, type App, type Teardown } from '../server.ts'
import { gate, until } from '../until.ts'

export const PLAIN = topic<{ Message: RefetchMessage }>('changes')
export const KEPT = topic<{ Message: RefetchMessage }>('kept changes', {
  keep: { messages: 1000, ms: 120_000 }
})

const procedure = createProcedure()

export function statusError (statusCode: number): Error {
  return Object.assign(new Error('It failed'), { statusCode })
}

/** Rows of counters, with the procedures that read them and the join that reports changes. */
export class Store {
  readonly rows = [0, 0, 0, 0]
  /** The row of each read, in order. */
  readonly reads: number[] = []
  /** Runs between the snapshot of a read and its reply. */
  afterRead: (() => unknown) | undefined
  /** Runs before the join subscribes. */
  beforeJoin: (() => unknown) | undefined
  readonly #isKept: boolean

  readonly procedures = {
    rows: {
      get: procedure.query({
        input: typed<{ id: number }>(),
        handler: ({ id }) => this.#read(id)
      }),
      page: procedure.query({
        input: typed<{ cursor?: number }>(),
        handler: async ({ cursor = 0 }) => ({
          value: await this.#read(cursor),
          next: cursor + 1 < this.rows.length ? cursor + 1 : null
        })
      })
    },
    changes: procedure.join({
      message: typed<RefetchMessage>(),
      handler: async (_input, call) => {
        await call.revokeOn('session')
        await this.beforeJoin?.()
        await (this.#isKept ? call.follow(KEPT) : call.subscribe(PLAIN))
      }
    })
  }

  constructor (isKept = false) {
    this.#isKept = isKept
  }

  /** Changes a row, and broadcasts that. */
  async write (app: App, id: number): Promise<void> {
    this.rows[id]!++
    await this.broadcast(app, { refetch: [{ path: 'rows', input: { id } }] })
  }

  async broadcast ({ websock }: App, message: RefetchMessage): Promise<void> {
    await (this.#isKept ? websock.broadcast(KEPT, message) : websock.broadcast(PLAIN, message))
  }

  /** Delays the replies to reads until the returned function is called. */
  holdReads (): () => void {
    const { opened, open } = gate()
    this.afterRead = () => opened
    return open
  }

  async #read (id: number): Promise<number> {
    const value = this.rows[id]!
    this.reads.push(id)
    await this.afterRead?.()
    return value
  }
}

export function serveStore (t: Teardown, { procedures }: Store, websock: WebsockOptions = {}) {
  return startServer(t, (app) => {
    app.get('/', { websocketOptions: { longPolling: true }, websocketHandler: { procedures } })
  }, { websock })
}

type ScreenOptions = ClientOptions<any, 'event', 'ref'>
type JoinOptions = Partial<RefetchOnOptions<RefetchMessage, unknown>>

/** A client and its cache, whose data never expires. */
export function openScreen (t: Teardown, url: string, options: ScreenOptions = {}) {
  let socket: WebSocket | undefined
  class RecordedWebSocket extends WebSocket {
    constructor (address: string | URL, protocols?: string | string[]) {
      super(address, protocols)
      socket = this
    }
  }
  const errors: unknown[] = []
  const client = connect<any>(url, {
    WebSocket: RecordedWebSocket,
    firstWaitMs: 5,
    maxWaitMs: 20,
    queue: { messagesPerSecond: 1000 },
    onError: (error) => errors.push(error),
    ...options
  })
  t.teardown(() => client.close())
  const api = createApi(client) as Api<Store['procedures']>
  const queries = { retry: false, staleTime: Infinity, gcTime: Infinity }
  const queryClient = new tanstack.QueryClient({ defaultOptions: { queries } })
  /** The `recovered` of each successful join. */
  const joins: boolean[] = []
  const rowOf = (id: number) => queryOf(api.rows.get, { id })
  const listOf = () => infiniteQueryOf(api.rows.page, {}, ({ next }) => {
    return next === null ? null : { cursor: next }
  })

  /** Mounts a query, as `useQuery` does. */
  function show (queryOptions: tanstack.QueryObserverOptions<any, any, any, any, any>) {
    const observer = new tanstack.QueryObserver(queryClient, queryOptions)
    const hide = observer.subscribe(() => {})
    return { observer, hide, get data (): unknown { return observer.getCurrentResult().data } }
  }

  function showList () {
    const observer = new tanstack.InfiniteQueryObserver(queryClient, listOf())
    const hide = observer.subscribe(() => {})
    const values = () => observer.getCurrentResult().data?.pages.map(({ value }) => value)
    return { observer, hide, values }
  }

  function join (more: JoinOptions = {}) {
    return refetchOn(api.changes, undefined, {
      queryClient,
      throttleMs: 2,
      onJoin: ({ recovered }) => { joins.push(recovered) },
      ...more
    })
  }

  return {
    client,
    api,
    queryClient,
    errors,
    joins,
    rowOf,
    listOf,
    show,
    showList,
    join,
    showRow: (id: number, more: object = {}) => show({ ...rowOf(id), ...more }),
    cut: () => socket?.terminate()
  }
}

export type Screen = ReturnType<typeof openScreen>

/**
 * Resolves when the screen has received the earlier messages, and its due refetches have ended.
 * It has a query of its own refetched twice, so a whole round has passed.
 */
export async function settle (app: App, store: Store, screen: Screen): Promise<void> {
  const queryKey = ['sentinel']
  let count = 0
  const sentinel = screen.show({ queryKey, queryFn: () => ++count })
  for (let round = 0; round < 2; round++) {
    await until(() => screen.queryClient.isFetching() === 0)
    const before = count
    await store.broadcast(app, { refetch: [{ path: 'sentinel' }] })
    await until(() => count > before)
  }
  await until(() => screen.queryClient.isFetching() === 0)
  sentinel.hide()
  screen.queryClient.removeQueries({ queryKey })
}

/** A store, its server and a screen that has not joined. */
export async function setUp (
  t: Teardown,
  options: ScreenOptions & { isKept?: boolean, websock?: WebsockOptions } = {}
) {
  const { isKept, websock, ...clientOptions } = options
  const store = new Store(isKept)
  const { app, url } = await serveStore(t, store, websock)
  const screen = openScreen(t, url('/'), clientOptions)
  return {
    ...screen,
    app,
    store,
    write: (id: number) => store.write(app, id),
    settle: () => settle(app, store, screen),
    async joined (more?: JoinOptions) {
      const count = screen.joins.length
      const subscription = screen.join(more)
      await until(() => screen.joins.length > count)
      return subscription
    }
  }
}
