// What 0.7.0 adds to 0.6.0.
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { QueryClient, skipToken, useInfiniteQuery, useQuery } from '@tanstack/react-query'
import Fastify from 'fastify'
import websock, {
  createCaller, createProcedure, defineWebsocketRoute, ReplyError, typed, type CallerOptions,
  type ContractOf, type ProcedureTypes
} from 'fastify-websock'
import {
  connect, createApi, infiniteQueryOf, queryOf, refetchOn, type ClientState, type ConnectionEnd,
  type Failure, type InfiniteQueryOptions, type QueryFilter, type RefetchMessage,
  type RefetchOnOptions
} from 'fastify-websock/client'
import { PollingWebSocket, withPolling, type PollingOptions } from 'fastify-websock/client/polling'
import type { WebsockMetricsOptions } from 'fastify-websock/metrics'
import {
  useRefetchOn, useStream, type RefetchState, type UseRefetchOnOptions
} from 'fastify-websock/react'
import {
  connect as connectInTest, injectWebSocket, type InjectWebSocketOptions
} from 'fastify-websock/testing'
import { Registry } from 'prom-client'

interface Types extends ProcedureTypes { TypeProvider: TypeBoxTypeProvider }
interface Page { titles: string[], next: number | null }

// Procedures
const procedure = createProcedure<Types>()
const queries = {
  tickets: {
    get: procedure.query({
      description: 'Returns the title of a ticket',
      input: Type.Object({ id: Type.Number() }),
      handler: ({ id }) => `Ticket ${id}`
    }),
    list: procedure.query({
      input: Type.Object({ cursor: Type.Optional(Type.Number()) }),
      handler: (): Page => ({ titles: [], next: null })
    })
  }
}

const ofAll: QueryFilter<typeof queries> = {}
const ofGroup: QueryFilter<typeof queries> = { path: 'tickets' }
const ofOne: QueryFilter<typeof queries> = { path: 'tickets.get', input: { id: 1 } }

const procedures = {
  ...queries,
  changes: procedure.join({
    description: 'Names the queries that have changed',
    message: typed<RefetchMessage>(),
    handler (_input, call) {
      call.send({ refetch: [ofAll, ofGroup, ofOne] })
      return 'joined'
    }
  }),
  close: procedure.mutation({ description: 'Closes every ticket', handler () {} }),
  count: procedure.stream({ description: 'Counts', async * handler () { yield * [1, 2] } })
}

// The server
const route = defineWebsocketRoute({ websocketHandler: { procedures } })
const app = Fastify()
await app.register(websock)
app.get('/', route)

const callerOptions: CallerOptions<typeof procedures> = {
  server: app,
  log: app.log,
  mapError: (error) => error instanceof ReplyError ? new Error(`${error.statusCode}`) : error
}
export const caller = createCaller(procedures, callerOptions)
export const metricsOptions: WebsockMetricsOptions =
  { registry: new Registry(), callDurationBuckets: [0.01, 0.1, 1] }

// The client
type Contract = ContractOf<typeof route>
const pollingOptions: PollingOptions = { headers: { authorization: 'Bearer a' } }
export const socket = new PollingWebSocket('ws://a', [], pollingOptions)
const client = connect<Contract>('ws://a', {
  WebSocket: withPolling(WebSocket, pollingOptions),
  shouldReconnect: ({ httpStatus }: ConnectionEnd) => httpStatus !== 401,
  giveUp: ({ httpStatus }: Failure) => httpStatus === 404
})
const api = createApi(client)
export const statusOf = (state: ClientState): number | undefined =>
  state.status === 'waiting' || state.status === 'closed' ? state.httpStatus : undefined

// TanStack Query
const queryClient = new QueryClient()
const refetchOptions: RefetchOnOptions<RefetchMessage, string> = {
  queryClient,
  only: [{ path: 'tickets' }],
  throttleMs: 100,
  since: '',
  onJoin: ({ result }) => result.length,
  onMessage: ({ refetch }) => refetch?.length,
  onInterrupt: (error) => error.message,
  onError: (error) => error.message,
  onEnd () {}
}
refetchOn(api.changes, undefined, refetchOptions).leave()

const nextOf = ({ next }: Page) => next === null ? null : { cursor: next }
const pages: InfiniteQueryOptions<{ cursor?: number }, Page> =
  infiniteQueryOf(api.tickets.list, {}, nextOf)
export const { queryKey, queryFn, initialPageParam, getNextPageParam } = pages

// React
export function useTickets (id: number | undefined): string {
  const options: UseRefetchOnOptions =
    { queryClient, enabled: true, only: [ofOne], throttleMs: 100, since: '' }
  const changes: RefetchState = useRefetchOn(api.changes, undefined, options)
  if (changes.status === 'failed' && changes.error.message !== '') changes.rejoin()
  useStream(api.count, undefined).stop()

  const title: string | undefined =
    useQuery(queryOf(api.tickets.get, id === undefined ? skipToken : { id })).data
  const list = useInfiniteQuery(
    infiniteQueryOf(api.tickets.list, id === undefined ? skipToken : { cursor: id }, nextOf)
  )
  const loaded: Page[] | undefined = list.data?.pages
  return `${title} ${loaded?.length}`
}

// The test kit
const injectOptions: InjectWebSocketOptions = { headers: { cookie: 'user=ann' } }
export const injected = connect<Contract>('ws://a/', {
  WebSocket: injectWebSocket(app, injectOptions)
})
const connection = await connectInTest<typeof route>(app, '/')
export const title: string = await connection.api.tickets.get({ id: 1 })
