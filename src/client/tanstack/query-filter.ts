import type { Signature } from '../../wire/procedure.ts'
import { isRecord } from '../../wire/objects.ts'
import type { CachedQuery } from './query-cache.ts'
import { findPathLength } from './query-key.ts'

/**
 * Names cached queries, such as `{ path: 'tickets' }` or `{ path: 'tickets.get', input: { id } }`.
 * `QueryFilter<typeof procedures>` checks both fields against the procedures.
 *
 * A query is skipped only if its input has the same field with a different string, number or
 * boolean. Arrays and dates are not compared. A malformed filter matches every query.
 */
export type QueryFilter<Procedures = unknown> = unknown extends Procedures
  ? {
      /** The path of a query or of a group. Default: all queries. */
      readonly path?: string | undefined
      /** Leaves out the queries that have another string, number or boolean in the same place. */
      readonly input?: unknown
    }
  : GroupFilter<Procedures, '', undefined>

type GroupFilter<Group, Prefix extends string, Path, Members = MemberFilters<Group, Prefix>> =
  | Members
  | (Path extends string
    ? Filter<Path, InputIn<Members>>
    : Partial<Filter<never, InputIn<Members>>>)

type MemberFilters<Group, Prefix extends string> = {
  [Name in keyof Group & string]: Group[Name] extends { readonly '~signature': infer S }
    ? S extends Signature<'query'> ? Filter<`${Prefix}${Name}`, Partial<S['input']>> : never
    : GroupFilter<Group[Name], `${Prefix}${Name}.`, `${Prefix}${Name}`>
}[keyof Group & string]

interface Filter<Path, Input> {
  /** The path of a query or of a group. */
  readonly path: Path
  /** Leaves out the queries that have another string, number or boolean in the same place. */
  readonly input?: Input
}

type InputIn<Filters> = Filters extends { readonly input?: infer Input } ? Input : never

/**
 * Returns a test for the queries that any of the filters names. A needless refetch is harmless and
 * a missing one is not, so whatever is absent, malformed or hard to compare counts as a match.
 */
export function buildMatcher (filters: unknown): (query: CachedQuery) => boolean {
  const parsed = (Array.isArray(filters) ? filters as QueryFilter[] : [{}]).map((filter) => {
    const { path, input } = filter ?? {}
    return { names: path && typeof path === 'string' ? path.split('.') : [], input }
  })
  return (query) => parsed.some(({ names, input }) => {
    if (names.some((name, index) => query.queryKey[index] !== name)) return false
    return input === undefined || !differs(findInput(query, names.length), input)
  })
}

/** Returns the input in a query's key, which has at least `minPathLength` names before it. */
function findInput ({ queryKey, options }: CachedQuery, minPathLength: number): unknown {
  const pathLength = findPathLength(queryKey)
  if (pathLength !== undefined && pathLength >= minPathLength) return queryKey[pathLength]

  const rest = queryKey.slice(minPathLength)
  const object = rest.find((part) => typeof part === 'object')
  if (object !== undefined) return object
  // A hydrated query has no function until it is shown, and its key may end with a name.
  return options.queryFn ? rest[rest.length - 1] : undefined
}

function differs (actual: unknown, wanted: unknown): boolean {
  // As text, because the server's schema may have converted the `'5'` of a URL to 5.
  if (isScalar(actual) && isScalar(wanted)) return String(actual) !== String(wanted)
  if (!isRecord(actual) || !isRecord(wanted)) return false
  return Object.keys(wanted).some((name) => differs(actual[name], wanted[name]))
}

function isScalar (value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
}
