import type { QueryReference } from '../api-types.ts'
import { pathOf } from '../api.ts'
import { recordLoads } from './first-loads.ts'
import { buildQueryKey } from './query-key.ts'

/**
 * Returns the `queryKey` and `queryFn` of TanStack Query for a query. The key is the parts of the
 * path and then the input, so `['cards']` invalidates a whole group.
 *
 * @example
 * const { data } = useQuery({ ...queryOf(api.cards.search, { boardId, text }), enabled: !!text })
 */
export function queryOf<Input, Output> (
  query: QueryReference<Input, Output>, input: NoInfer<Input>
): { queryKey: unknown[], queryFn: (context: { signal: AbortSignal }) => Promise<Output> }
/** With the `skipToken` of TanStack Query in place of the input, the query is disabled. */
export function queryOf<Input, Output, const Given> (
  query: QueryReference<Input, Output>, input: Skippable<Input, Given>
): {
  queryKey: unknown[]
  queryFn: ((context: { signal: AbortSignal }) => Promise<Output>) | SkipToken<Given>
}
// Repeated, because `ReturnType`, `Parameters` and error messages use the last overload.
/** Returns the `queryKey` and `queryFn` of TanStack Query for a query. */
export function queryOf<Input, Output> (
  query: QueryReference<Input, Output>, input: NoInfer<Input>
): { queryKey: unknown[], queryFn: (context: { signal: AbortSignal }) => Promise<Output> }
export function queryOf (
  query: QueryReference<unknown, unknown>, input: unknown
): { queryKey: unknown[], queryFn: symbol | ((context: { signal: AbortSignal }) => unknown) } {
  return {
    queryKey: buildQueryKey(pathOf(query, 'queryOf'), input),
    queryFn: typeof input === 'symbol'
      ? input
      : recordLoads(query, ({ signal }) => query(input, { signal }))
  }
}

/** The type of `skipToken` if the argument can be it, which saves importing it. */
type SkipToken<Given> = 0 extends 1 & Given ? never : Given extends symbol ? Given : never

/** The first branch is never taken. It only infers `Given` as the whole type of the argument. */
type Skippable<Input, Given> = [Given] extends [never] ? Given : NoInfer<Input | SkipToken<Given>>

/** Returns the fields of the input that select the page after this one, or null after the last. */
type NextPage<Input, Output> = (page: Output, pages: Output[]) => Partial<Input> | null | undefined

/** What `infiniteQueryOf` returns. */
export interface InfiniteQueryOptions<Input, Output, Skip = never> {
  /** The key of `queryOf`, followed by `'$infinite'`. */
  queryKey: unknown[]
  /** Calls the query with the input and the fields of the page. */
  queryFn: ((context: { signal: AbortSignal, pageParam: unknown }) => Promise<Output>) | Skip
  /** An empty object, because the input selects the first page. */
  initialPageParam: Partial<Input>
  /** The function that was passed as `next`. */
  getNextPageParam: NextPage<Input, Output>
}

/**
 * Returns the options of `useInfiniteQuery` for a query. `input` is that of the first page, and
 * `next` returns the fields that change for the next one.
 *
 * @example
 * useInfiniteQuery(infiniteQueryOf(api.cards.list, { boardId }, ({ next }) => {
 *   return next ? { cursor: next } : null
 * }))
 */
export function infiniteQueryOf<Input extends object | void, Output> (
  query: QueryReference<Input, Output>,
  input: NoInfer<Input> & object,
  next: NoInfer<NextPage<Input, Output>>
): InfiniteQueryOptions<Input, Output>
/** With the `skipToken` of TanStack Query in place of the input, the query is disabled. */
export function infiniteQueryOf<Input extends object | void, Output, const Given> (
  query: QueryReference<Input, Output>,
  input: Skippable<Input & object, Given>,
  next: NoInfer<NextPage<Input, Output>>
): InfiniteQueryOptions<Input, Output, SkipToken<Given>>
export function infiniteQueryOf (
  query: QueryReference<object, unknown>, input: object | symbol, next: NextPage<object, unknown>
): InfiniteQueryOptions<object, unknown, symbol> {
  return {
    queryKey: [...buildQueryKey(pathOf(query, 'infiniteQueryOf'), input), '$infinite'],
    queryFn: typeof input === 'symbol'
      ? input
      : recordLoads(query, async ({ signal, pageParam }) => {
        return query(buildPageInput(input, pageParam), { signal })
      }),
    // Not undefined, which JSON turns into null when the cache is dehydrated.
    initialPageParam: {},
    getNextPageParam: next
  }
}

function buildPageInput (input: object, pageParam: unknown): object {
  // Spreading a bare cursor would load the first page again and again.
  if (typeof pageParam !== 'object') {
    throw new TypeError('infiniteQueryOf: next must return an object such as { cursor }, or null')
  }
  return { ...input, ...pageParam }
}
