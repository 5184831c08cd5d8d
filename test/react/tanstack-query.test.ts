import { once } from 'node:events'
import type { ReactNode } from 'react'
import t, { type Test } from 'tap'
import { isDeclaredError, queryOf } from '../../src/client/index.ts'
import { createProcedure, typed } from '../../src/index.ts'
import { loadReact, renderHook, serve } from '../helpers/client/react.ts'
import { until } from '../helpers/until.ts'

const procedure = createProcedure()

async function start (t: Test) {
  const stored = ['a', 'b', 'c']
  const events: string[] = []
  const notes = {
    search: procedure.query({
      input: typed<{ text: string }>(),
      async handler ({ text }, { signal }) {
        events.push(`search ${text}`)
        if (text === 'slow') {
          await once(signal, 'abort')
          events.push('aborted')
        }
        return stored.filter((note) => note.includes(text))
      }
    }),
    page: procedure.query({
      input: typed<{ cursor: number }>(),
      handler: ({ cursor }) => ({
        notes: stored.slice(cursor, cursor + 2),
        next: cursor + 2 < stored.length ? cursor + 2 : null
      })
    }),
    add: procedure.mutation({
      input: typed<{ text: string }>(),
      errors: { DUPLICATE: typed<{ index: number }>() },
      handler ({ text }, call) {
        if (stored.includes(text)) throw call.error('DUPLICATE', { index: stored.indexOf(text) })
        stored.push(text)
        return { at: new Date(0) }
      }
    })
  }
  return { events, ...await serve(t, { notes }) }
}

const react = loadReact()
const { createElement } = react.React
const { QueryClient, QueryClientProvider, useInfiniteQuery, useMutation, useQuery } = react.query

function provide () {
  // With a finite `gcTime`, timers would keep the process alive.
  const forever = { gcTime: Infinity }
  const client = new QueryClient({ defaultOptions: { queries: forever, mutations: forever } })
  const wrap = (page: ReactNode) => createElement(QueryClientProvider, { client }, page)
  return { client, wrap }
}

void t.test('a new key cancels the running query on the server', async (t) => {
  const { api, events } = await start(t)
  const hook = renderHook(t, react, (text: string) => {
    return useQuery(queryOf(api.notes.search, { text })).data
  }, 'slow', provide())
  // StrictMode makes TanStack Query start, cancel and start the first query.
  const count = (name: string): number => events.filter((event) => event === name).length
  await until(() => count('search slow') > count('aborted'))
  hook.render('b')
  t.strictSame(await hook.until((data) => data !== undefined), ['b'])
  await until(() => count('search slow') === count('aborted'))
})

void t.test('a mutation invalidates the queries of a group', async (t) => {
  const { api } = await start(t)
  const { client, wrap } = provide()
  const hook = renderHook(t, react, () => ({
    notes: useQuery(queryOf(api.notes.search, { text: '' })).data,
    add: useMutation({
      mutationFn: api.notes.add,
      onSuccess: () => client.invalidateQueries({ queryKey: ['notes'] })
    })
  }), {}, { wrap })
  const { add } = await hook.until(({ notes }) => notes?.length === 3)
  t.strictSame(await add.mutateAsync({ text: 'd' }), { at: new Date(0) })
  await hook.until(({ notes }) => notes?.length === 4)

  const error = await add.mutateAsync({ text: 'b' }).catch((error: unknown) => error)
  t.strictSame(isDeclaredError(error, api.notes.add, 'DUPLICATE') && error.data, { index: 1 })
})

void t.test('an infinite query loads page after page', async (t) => {
  const { api } = await start(t)
  const hook = renderHook(t, react, () => {
    const { data, hasNextPage, fetchNextPage } = useInfiniteQuery({
      queryKey: ['notes', 'pages'],
      queryFn: ({ pageParam, signal }) => api.notes.page({ cursor: pageParam }, { signal }),
      initialPageParam: 0,
      getNextPageParam: ({ next }) => next
    })
    return { pages: data?.pages.map(({ notes }) => notes), hasNextPage, fetchNextPage }
  }, {}, provide())
  await (await hook.until(({ hasNextPage }) => hasNextPage)).fetchNextPage()
  const { pages } = await hook.until(({ hasNextPage }) => !hasNextPage)
  t.strictSame(pages, [['a', 'b'], ['c']])
})
