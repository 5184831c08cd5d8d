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
  /** True if a read for this fetch may precede even a join that was queued before this call. */
  readonly isEarly: boolean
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
    const load = { queryKey: context.queryKey, isEarly: isLaterPage || client.queue.isOvertaking }
    loadsOf(client).add(load)
    try {
      return await queryFn(context)
    } finally {
      loadsOf(client).delete(load)
    }
  }
  recordingFunctions.add(recording)
  return recording
}

/**
 * Call this when a join is queued, and its result when the first attempt succeeds. That returns
 * the queries whose first load is certainly a call that was sent after the join.
 */
export function watchFirstLoads (
  client: ClientInternals
): (queries: readonly CachedQuery[]) => Set<CachedQuery> {
  const loads = loadsOf(client)
  // Without a socket they are still queued, and a join goes ahead of queued calls.
  const sentBefore = new Set(client.connection.openSocket ? loads : [])

  return (queries) => {
    const laterKeys = new Set([...loads].map(({ queryKey }) => queryKey))
    for (const load of loads) {
      if (load.isEarly || sentBefore.has(load)) laterKeys.delete(load.queryKey)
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
