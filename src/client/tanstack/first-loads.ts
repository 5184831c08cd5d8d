// Saves fetching everything twice at page load. The server starts a call that follows a join only
// after the join's handler has subscribed, so such a call misses no change.

import { targetOf } from '../../wire/api-proxy.ts'
import type { Target } from '../calls/call.ts'
import type { ClientInternals } from '../internals.ts'
import type { CachedQuery } from './query-cache.ts'

/** What TanStack Query passes to a `queryFn`. */
interface FetchContext {
  readonly signal: AbortSignal
  /** The same array as the `queryKey` of the cached query. */
  readonly queryKey?: readonly unknown[]
  readonly pageParam?: unknown
}

type QueryFunction = (context: FetchContext) => Promise<unknown>

/** A call of a `queryFn` that has not settled. */
interface Load {
  readonly queryKey: FetchContext['queryKey']
  /**
   * The queue's `order` at its start: it follows each join whose `order` is not higher. 0 if a read
   * for this fetch may precede even a join that was queued before this call.
   */
  readonly order: number
}

const loadsByClient = new WeakMap<ClientInternals, Set<Load>>()
/** The results of `recordLoads`. An application's wrapper around one may read other data too. */
const recordingFunctions = new WeakSet<object>()

/** Returns a `queryFn` that records its pending calls, if the procedure belongs to a client. */
export function recordLoads (procedure: unknown, queryFn: QueryFunction): QueryFunction {
  const { client } = targetOf(procedure) as Partial<Target>
  if (!client) return queryFn

  const recording: QueryFunction = async (context) => {
    const isLaterPage = Object.keys(context.pageParam ?? {}).length > 0
    const { count, order } = client.queue
    const load = { queryKey: context.queryKey, order: isLaterPage ? 0 : order }
    loadsOf(client).add(load)
    try {
      const loading = queryFn(context)
      // This call only reads, so it is not counted: a later join may overtake it.
      client.queue.count = count
      return await loading
    } finally {
      loadsOf(client).delete(load)
    }
  }
  recordingFunctions.add(recording)
  return recording
}

/**
 * Call this just before queuing a join, and its result when the first attempt succeeds. That
 * returns the queries whose first load is certainly a call that was sent after the join.
 */
export function watchFirstLoads (
  client: ClientInternals
): (queries: readonly CachedQuery[]) => Set<CachedQuery> {
  const loads = loadsOf(client)
  // With a socket, the loads so far may have been sent, so they count after all.
  if (client.connection.openSocket) client.queue.count++
  const { count } = client.queue

  return (queries) => {
    const laterKeys = new Set([...loads].map(({ queryKey }) => queryKey))
    for (const load of loads) {
      if (load.order < count) laterKeys.delete(load.queryKey)
    }
    return new Set(queries.filter(({ queryKey, options, state }) => {
      const isFirstLoad = state.fetchStatus === 'fetching' && state.data === undefined
      const isRecorded = recordingFunctions.has(options.queryFn as object)
      return isFirstLoad && isRecorded && laterKeys.has(queryKey)
    }))
  }
}

function loadsOf (client: ClientInternals): Set<Load> {
  const loads = loadsByClient.get(client) ?? new Set()
  loadsByClient.set(client, loads)
  return loads
}
