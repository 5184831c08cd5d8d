import { runInNewContext } from 'node:vm'
import { dehydrate, hashKey, hydrate, QueryClient, skipToken } from '@tanstack/react-query'
import t from 'tap'
import { infiniteQueryOf, queryOf } from '../../../src/client/index.ts'
import { createCaller } from '../../../src/index.ts'
import { replace } from '../../helpers/client/simulation.ts'
import { setUp } from '../../helpers/client/tanstack.ts'
import { until } from '../../helpers/until.ts'

void t.test('inputs that differ in a set, a map or a bigint have different hashes', async (t) => {
  const { api } = await setUp(t)
  const hashOf = (value: unknown): string => hashKey(queryOf(api.rows.get, value as never).queryKey)
  class Filter { readonly tags = new Set(['in a class']) }
  const createValues = (): unknown[] => [
    {}, [], new Set(), new Map(), ['a'], new Set(['a']), new Set(['b']), new Set([new Set(['a'])]),
    [['a', 1]], new Map([['a', 1]]), new Map([['a', 1n]]), new Map([[{ id: 1 }, 1]]),
    7, '7', '7n', 7n, 8n, [7n], new Filter(), { tags: {} }, runInNewContext('new Set([1])')
  ]
  const hashAll = () => createValues().flatMap((value) => [value, { deep: [value] }]).map(hashOf)
  const hashes = hashAll()
  t.equal(new Set(hashes).size, hashes.length)
  t.strictSame(hashAll(), hashes)
})

void t.test('any other input is in the key as it is, and none is changed', async (t) => {
  const { api } = await setUp(t)
  const circular: Record<string, unknown> = {}
  circular['self'] = circular
  for (const input of [{ at: new Date(0), ids: [1, NaN] }, new Uint8Array(2), null, circular]) {
    t.equal(queryOf(api.rows.get, input as never).queryKey[2], input)
  }
  const input = { id: 1, tags: new Set(['a']) }
  t.strictSame(queryOf(api.rows.get, input).queryKey[2], { id: 1, tags: { $set: ['a'] } })
  t.strictSame(input.tags, new Set(['a']))
})

void t.test('skipToken disables a query, also for refetchOn', async (t) => {
  const page = await setUp(t)
  await page.joined()
  const row = page.show(queryOf(page.api.rows.get, skipToken))
  page.show(infiniteQueryOf(page.api.rows.page, skipToken, () => null) as never)
  await page.write(0)
  await page.settle()
  t.strictSame([page.store.reads, row.observer.getCurrentResult().error], [[], null])
  row.observer.setOptions(page.rowOf(0))
  await until(() => row.data === 1)
})

void t.test('a next page that is not an object is an error of the query', async (t) => {
  const { api, queryClient } = await setUp(t)
  const list = infiniteQueryOf(api.rows.page, {}, ({ next }) => next as never)
  const pages = queryClient.fetchInfiniteQuery({ ...list, pages: 2 })
  await t.rejects(pages, /next must return an object/)
})

void t.test('an infinite query loads every page under its own key', async (t) => {
  const page = await setUp(t)
  page.store.rows.splice(0, 4, 5, 6, 7)
  await page.queryClient.fetchQuery(queryOf(page.api.rows.page, {}))
  const list = page.showList()
  await until(() => list.values() !== undefined)
  while (list.observer.getCurrentResult().hasNextPage) await list.observer.fetchNextPage()
  t.strictSame(list.values(), [5, 6, 7])
})

void t.test('a server prefetches through a caller, under the keys of the client', async (t) => {
  const page = await setUp(t)
  page.store.rows.splice(0, 2, 5, 6)
  const caller = createCaller(page.store.procedures, { server: page.app })
  const server = new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } })
  await server.fetchQuery(queryOf(caller.rows.get, { id: 1 }))
  await server.fetchInfiniteQuery(infiniteQueryOf(caller.rows.page, {}, () => null))

  hydrate(page.queryClient, JSON.parse(JSON.stringify(dehydrate(server))))
  const list = page.showList()
  t.strictSame([page.showRow(1).data, list.values(), page.store.reads], [6, [5], [1, 0]])
  await list.observer.fetchNextPage()
  t.strictSame(list.values(), [5, 6])
})

void t.test('a bigint with a toJSON method stays in the key', async (t) => {
  const { api } = await setUp(t)
  replace(t, BigInt.prototype, 'toJSON', function (this: bigint) { return String(this) })
  const queryClient = new QueryClient()
  t.teardown(() => queryClient.clear())
  queryClient.setQueryData(queryOf(api.rows.get, { id: 5n } as never).queryKey, 'cached')
  t.equal(queryClient.getQueryData(['rows', 'get', { id: 5n }]), 'cached')
})
