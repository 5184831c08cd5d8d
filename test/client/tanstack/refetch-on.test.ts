import t, { type Test } from 'tap'
import { queryOf, refetchOn, ReplyError } from '../../../src/client/index.ts'
import { KEPT, PLAIN, setUp, statusError } from '../../helpers/client/tanstack.ts'
import { until } from '../../helpers/until.ts'

/** A screen that has joined, and shows row 0. */
async function showRow (t: Test, isKept = false) {
  const page = await setUp(t, { isKept })
  const subscription = await page.joined()
  const row = page.showRow(0)
  await until(() => row.data === 0)
  return { ...page, subscription, row }
}

void t.test('refetches only the shown queries that have changed', async (t) => {
  const page = await showRow(t)
  const [unchanged, hidden] = [page.showRow(1), page.showRow(2)]
  await page.settle()
  hidden.hide()
  await page.write(0)
  await page.write(2)
  await page.settle()
  t.strictSame([page.row.data, unchanged.data, page.store.reads], [1, 0, [0, 1, 2, 0]])

  const shownAgain = page.showRow(2, { refetchOnMount: false })
  await until(() => shownAgain.data === 1)
})

void t.test('repeats a fetch during which the data has changed', async (t) => {
  const page = await showRow(t)
  const release = page.store.holdReads()
  const row = page.showRow(1)
  await until(() => page.store.reads.length === 2)
  for (let count = 0; count < 5; count++) await page.write(1)
  await until(() => page.queryClient.getQueryState(page.rowOf(1).queryKey)!.isInvalidated)
  release()
  await page.settle()
  t.strictSame([row.data, page.store.reads], [5, [0, 1, 1]])
})

void t.test('loading another page neither fails nor hides a change', async (t) => {
  const page = await setUp(t)
  await page.joined()
  const list = page.showList()
  await until(() => list.values() !== undefined)
  const release = page.store.holdReads()
  await page.write(0)
  await until(() => page.store.reads.length === 2)
  // This cancels the refetch.
  const loading = list.observer.fetchNextPage()
  release()
  await loading
  await until(() => list.values()?.join() === '1,0')
})

void t.test('a cancelled refetch and setQueryData do not end it', async (t) => {
  const page = await showRow(t)
  const release = page.store.holdReads()
  await page.write(0)
  await until(() => page.store.reads.length === 2)
  await page.queryClient.cancelQueries()
  page.queryClient.setQueryData(page.rowOf(0).queryKey, 7)
  release()
  await until(() => page.row.data === 1)
})

void t.test('retries after 5xx and 429, but not after another 4xx', async (t) => {
  const page = await showRow(t)
  const failures = [503, 429]
  page.store.afterRead = () => {
    if (failures.length > 0) throw statusError(failures.shift()!)
  }
  await page.write(0)
  await until(() => page.row.data === 1)

  failures.push(403)
  await page.write(0)
  await until(() => page.row.observer.getCurrentResult().isError)
  await page.settle()
  t.strictSame([page.row.data, page.store.reads.length], [1, 5])
})

void t.test('refetches everything after a reconnect', async (t) => {
  const page = await showRow(t)
  page.cut()
  page.store.rows[0] = 1
  await until(() => page.row.data === 1)
})

void t.test('with history, a reconnect refetches only the changes', async (t) => {
  const page = await showRow(t, true)
  page.showRow(1)
  await page.settle()
  page.cut()
  await page.write(0)
  await page.settle()
  t.strictSame([page.joins, page.row.data, page.store.reads], [[false, true], 1, [0, 1, 0]])
})

void t.test('with history, a reconnect repeats a load that it has cut', async (t) => {
  const page = await showRow(t, true)
  page.store.afterRead = () => { throw statusError(404) }
  const missing = page.showRow(1)
  await until(() => missing.observer.getCurrentResult().isError)
  const release = page.store.holdReads()
  const row = page.showRow(2)
  await until(() => page.store.reads.length === 3)
  page.cut()
  await until(() => page.joins.length === 2)
  release()
  await page.settle()
  t.strictSame([page.joins, row.data, page.store.reads], [[false, true], 0, [0, 1, 2, 2]])
})

void t.test('with since, rendered data is kept unless it has changed', async (t) => {
  const page = await setUp(t, { isKept: true })
  const since = await page.app.websock.broadcast(KEPT, { refetch: [] })
  const rows = [0, 1].map((id) => page.showRow(id, { initialData: 0 }))
  await page.write(1)
  await page.joined({ since })
  await page.settle()
  t.strictSame([rows.map(({ data }) => data), page.store.reads], [[0, 1], [1]])
})

void t.test('delivers the last change before the end, and stops', async (t) => {
  const page = await showRow(t)
  await page.write(0)
  await page.app.websock.endJoins(PLAIN)
  await until(() => !page.queryClient.getQueryCache().hasListeners())
  t.equal(page.row.data, 1)
})

void t.test('after a revocation no data is fresh, and it is reported', async (t) => {
  const page = await showRow(t)
  await page.app.websock.revoke('session')
  await until(() => page.errors.length > 0 && !page.queryClient.getQueryCache().hasListeners())
  t.ok(page.errors[0] instanceof ReplyError)
  t.match(page.row.observer.getCurrentResult(), { data: 0, isStale: true })
})

void t.test('leaving and closing release the cache, without an error', async (t) => {
  const page = await showRow(t)
  const cache = page.queryClient.getQueryCache()
  page.subscription.leave()
  t.equal(cache.hasListeners(), false)
  t.equal(page.row.observer.getCurrentResult().isStale, true)
  await page.joined()
  page.client.close()
  await until(() => !cache.hasListeners())
  t.strictSame(page.errors, [])
})

void t.test('rejects invalid options, before it joins or listens', async (t) => {
  const { api, queryClient, join } = await setUp(t)
  t.throws(() => refetchOn({} as never, undefined, { queryClient }), /needs a procedure/)
  t.throws(() => refetchOn(api.changes, undefined, undefined as never), /queryClient must be/)
  for (const throttleMs of [-1, NaN, Infinity, '5' as never]) {
    t.throws(() => join({ throttleMs }), /throttleMs must be/)
  }
  for (const only of [{ path: 'rows' }, ['rows'], [['rows']], [{ path: ['rows'] }], [null]]) {
    t.throws(() => join({ only: only as never }), /only must be/)
  }
  t.equal(queryClient.getQueryCache().hasListeners(), false)
})

for (const isKept of [false, true]) {
  void t.test(`does not refetch a query that is too large, with history: ${isKept}`, async (t) => {
    const websock = { maxMessageBytes: 10_000 }
    const page = await setUp(t, { isKept, websock })
    await page.joined()
    const input = { id: 0, padding: 'x'.repeat(20_000) }
    // Each rejoin without history makes it stale while TanStack Query is still retrying it.
    const retries = { retry: 1, retryDelay: () => 50 }
    const { observer } = page.show({ ...queryOf(page.api.rows.get, input), ...retries })
    await until(() => observer.getCurrentResult().isError)
    await page.api.rows.get({ id: 1 })
    await page.write(0)
    await page.settle()

    t.match(observer.getCurrentResult().error, { code: 'invalid' })
    t.equal(observer.getCurrentResult().errorUpdateCount, 1)
  })
}
