import {
  infiniteQueryOptions, QueryClient, skipToken, useInfiniteQuery, useQuery, useSuspenseQuery
} from '@tanstack/react-query'
import {
  infiniteQueryOf, queryOf, refetchOn,
  type Api, type QueryFilter, type QueryReference, type RefetchMessage
} from '../../src/client/index.ts'
import { createProcedure, typed, type Caller } from '../../src/index.ts'
import { useRefetchOn } from '../../src/react/index.ts'
import { expectType, same } from './expect.ts'

const procedure = createProcedure()
export const procedures = {
  me: procedure.query({ handler: () => 'ann' }),
  tickets: {
    get: procedure.query({ input: typed<{ id: number, full?: boolean }>(), handler: () => 'text' }),
    list: procedure.query({
      input: typed<{ status: string, cursor?: string }>(),
      handler: () => ({ ids: [1], next: null as string | null })
    }),
    close: procedure.mutation({ input: typed<{ id: number }>(), handler () {} })
  },
  changes: procedure.join({ message: typed<RefetchMessage & { typing?: true }>(), handler () {} }),
  chat: procedure.join({ message: typed<{ text: string }>(), handler () {} })
}

declare const api: Api<typeof procedures>
declare const caller: Caller<typeof procedures>
declare const id: number | undefined
const queryClient = new QueryClient()

export const filters: Array<QueryFilter<typeof procedures>> = [
  {},
  { path: 'me' },
  { path: 'tickets', input: { status: 'open' } },
  { path: 'tickets.get', input: { id: 1 } },
  // @ts-expect-error there is no such path
  { path: 'ticket' },
  // @ts-expect-error a mutation is not refetched
  { path: 'tickets.close' },
  // @ts-expect-error the id is a number
  { path: 'tickets.get', input: { id: '1' } },
  // @ts-expect-error no query of the group has this field
  { path: 'tickets', input: { ticketId: 1 } }
]

export function useJoins (): void {
  refetchOn(api.changes, undefined, {
    queryClient,
    only: filters,
    onMessage: ({ typing }) => expectType<true | undefined>()(typing)
  })
  const state = useRefetchOn(api.changes, undefined, { queryClient, since: undefined })
  if (state.status === 'failed') expectType<Error>()(state.error)
  // @ts-expect-error its messages name no queries
  refetchOn(api.chat, undefined, { queryClient })
}

export function useSkippedQueries (): void {
  const { data } = useQuery(queryOf(api.tickets.get, id ? { id } : skipToken))
  expectType<string | undefined>()(data)
  useQuery(queryOf(api.me, id ? undefined : skipToken))
  // @ts-expect-error a suspense query cannot be skipped
  useSuspenseQuery(queryOf(api.tickets.get, id ? { id } : skipToken))
  // @ts-expect-error a field is misspelled
  queryOf(api.tickets.get, id ? { id, ful: true } : skipToken)
}

export function usePages (): void {
  const list = infiniteQueryOf(api.tickets.list, { status: 'open' }, ({ next }) => {
    return next ? { cursor: next } : null
  })
  expectType<number[] | undefined>()(useInfiniteQuery(list).data?.pages[0]?.ids)
  const cached = queryClient.getQueryData(infiniteQueryOptions(list).queryKey)
  expectType<number[] | undefined>()(cached?.pages[0]?.ids)
  useInfiniteQuery(infiniteQueryOf(api.tickets.list, id ? { status: '' } : skipToken, () => null))
  // @ts-expect-error the next page is a part of the input
  infiniteQueryOf(api.tickets.list, { status: '' }, ({ next }) => next)
  // @ts-expect-error the input has no such field
  infiniteQueryOf(api.tickets.list, { status: '' }, ({ next }) => next ? { after: next } : null)
}

export async function prefetch (): Promise<void> {
  expectType<string>()(await queryClient.fetchQuery(queryOf(caller.tickets.get, { id: 1 })))
  const list = infiniteQueryOf(caller.tickets.list, { status: '' }, () => null)
  await queryClient.prefetchInfiniteQuery(list)
}

// Without `skipToken`, `queryFn` is always a function.
type Unskipped<Output> =
  { queryKey: unknown[], queryFn: (context: { signal: AbortSignal }) => Promise<Output> }
same<ReturnType<typeof queryOf>, Unskipped<unknown>>(true)
same<ReturnType<typeof queryOf<string, number>>, Unskipped<number>>(true)
expectType<Unskipped<string>>()(queryOf(api.tickets.get, JSON.parse('{}')))

export function useAnyQuery<Input, Output> (query: QueryReference<Input, Output>, input: Input) {
  return useSuspenseQuery(queryOf(query, input))
}

// With overloads, these would lose their type parameters and the types of their parameters.
declare function logged<Args extends unknown[], Result> (
  run: (...args: Args) => Result
): (...args: Args) => Result
expectType<Unskipped<string>>()(logged(queryOf)(api.tickets.get, { id: 1 }))

export const queryOfTenant: typeof queryOf = (query, input) => {
  const options = queryOf(query, input)
  return { ...options, queryKey: ['tenant', ...options.queryKey] }
}

declare const byName: QueryReference<string, number>
declare const byDay: QueryReference<Date, number>
expectType<Unskipped<number>>()(queryOf(byDay, new Date()))

export function useSkippedValues (): void {
  useQuery(queryOf(byName, id ? 'ann' : skipToken))
  useQuery(queryOf(byDay, id ? new Date() : skipToken))
}

// Different arguments do not make a union of the results.
export declare const loose: ReturnType<typeof queryOf<string, number>>
export const literal = queryOf(byName, 'ann')
declare const either: typeof loose | typeof literal
expectType<Unskipped<number>>()(either)
