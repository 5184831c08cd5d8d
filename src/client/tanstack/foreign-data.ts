import type { CachedQuery, CacheEvent, QueryCache } from './query-cache.ts'

/**
 * Notices data that enters a cache without being fetched: from `hydrate`, `initialData`, a
 * streamed promise or a `persister`. It may be older than any message. `setQueryData` is trusted.
 */
export class ForeignData {
  /** The `dataUpdatedAt` of each query whose data was fetched, set or already reported. */
  readonly #known = new WeakMap<CachedQuery, number>()

  /** The data that the cache already has counts as known: the join's reply decides about it. */
  constructor (cache: QueryCache) {
    for (const query of cache.getAll()) {
      if (query.state.data !== undefined) this.#known.set(query, query.state.dataUpdatedAt)
    }
  }

  /** Call it with each event of a query. Returns true once for each arrival of such data. */
  arrivesWith ({ type, query, action }: CacheEvent): boolean {
    const { data, dataUpdatedAt } = query.state
    if (action?.type === 'success') this.#known.set(query, dataUpdatedAt)
    if (this.#known.get(query) === dataUpdatedAt) return false

    const isForeign = data === undefined
      ? action?.type === 'fetch' && bypassesQueryFn(query)
      : type === 'added' || action?.type === 'setState'
    if (isForeign) this.#known.set(query, dataUpdatedAt)
    return isForeign
  }
}

/** True if the first fetch of a query may return a streamed promise or stored data. */
function bypassesQueryFn ({ options }: CachedQuery): boolean {
  return !options.queryFn || options.persister !== undefined
}
