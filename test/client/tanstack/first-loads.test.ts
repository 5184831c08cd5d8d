import { dehydrate, hydrate, QueryClient } from '@tanstack/react-query'
import t, { type Test } from 'tap'
import { setUp, statusError } from '../../helpers/client/tanstack.ts'
import { gate, until } from '../../helpers/until.ts'

type Page = Awaited<ReturnType<typeof setUp>>

/** Changes row 0 after it was read and before the join subscribes, so that no message tells. */
function changeUnnoticed (page: Page): () => Promise<void> {
  const release = page.store.holdReads()
  page.store.beforeJoin = async () => {
    await until(() => page.store.reads.includes(0))
    page.store.rows[0] = 1
  }
  return async () => {
    await until(() => page.joins.length > 0)
    release()
    await page.settle()
  }
}

async function setUpOpen (t: Test): Promise<Page> {
  const page = await setUp(t)
  await until(() => page.client.getSnapshot().status === 'open')
  return page
}

/** What a server would have rendered for row 0, with the time of its clock. */
function dehydrateRow (page: Page, updatedAt: number) {
  const server = new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } })
  server.setQueryData(page.rowOf(0).queryKey, 0, { updatedAt })
  return dehydrate(server)
}

void t.test('a page load reads each query once', async (t) => {
  const page = await setUp(t)
  const release = page.store.holdReads()
  // StrictMode starts, cancels and starts a query.
  page.showRow(1).hide()
  page.showRow(1)
  page.showList()
  page.join()
  page.showRow(2)
  await until(() => page.joins.length > 0)
  release()
  await page.settle()
  t.strictSame(page.store.reads, [1, 0, 2])
})

void t.test('a query that follows the join is read once', async (t) => {
  const page = await setUpOpen(t)
  const release = page.store.holdReads()
  page.join()
  page.showRow(0)
  await until(() => page.joins.length > 0)
  release()
  await page.settle()
  t.strictSame(page.store.reads, [0])
})

void t.test('repeats a first load that was sent before the join', async (t) => {
  const page = await setUpOpen(t)
  const finish = changeUnnoticed(page)
  const row = page.showRow(0)
  page.join()
  page.showRow(1)
  await finish()
  t.strictSame([row.data, page.store.reads], [1, [0, 1, 0]])
})

void t.test('repeats a first load that a queued call keeps ahead', async (t) => {
  const page = await setUp(t)
  const finish = changeUnnoticed(page)
  const row = page.showRow(0)
  const call = page.api.rows.get({ id: 2 })
  page.showRow(1)
  page.join()
  await finish()
  await call
  t.strictSame([row.data, page.store.reads], [1, [0, 2, 1, 0]])
})

void t.test('repeats a first load that onOpen has sent', async (t) => {
  const page: Page = await setUp(t, {
    onOpen: () => { page.showRow(0) }, scope: () => 'same'
  })
  const finish = changeUnnoticed(page)
  page.join()
  await finish()
  t.equal(page.queryClient.getQueryData(page.rowOf(0).queryKey), 1)
})

void t.test('repeats a first load that has read from elsewhere', async (t) => {
  const page = await setUp(t)
  const release = page.store.holdReads()
  page.store.beforeJoin = () => { page.store.rows[0] = 1 }
  page.join()
  const row = page.showRow(0, {
    async queryFn (context: { signal: AbortSignal }) {
      const [overHttp] = page.store.rows
      await page.rowOf(0).queryFn(context)
      return overHttp
    }
  })
  await until(() => page.joins.length > 0)
  release()
  await page.settle()
  t.equal(row.data, 1)
})

void t.test('repeats a first load whose first page preceded the join', async (t) => {
  const page = await setUpOpen(t)
  const secondPage = gate()
  page.store.afterRead = () => page.store.reads.length === 2 && secondPage.opened
  const list = page.listOf()
  void page.queryClient.prefetchInfiniteQuery({
    ...list,
    pages: 2,
    getNextPageParam (...args: Parameters<typeof list.getNextPageParam>) {
      if (page.store.rows[0] === 0) page.join()
      page.store.rows[0] = 1
      return list.getNextPageParam(args[0], args[1])
    }
  })
  await until(() => page.joins.length > 0)
  secondPage.open()
  await page.settle()
  const shown = page.showList()
  await until(() => shown.values()?.[0] === 1)
})

void t.test('repeats a first load that followed a failed join', async (t) => {
  const page = await setUp(t)
  const finish = changeUnnoticed(page)
  const { beforeJoin } = page.store
  page.store.beforeJoin = () => {
    page.store.beforeJoin = beforeJoin
    throw statusError(503)
  }
  page.join()
  const row = page.showRow(0)
  await finish()
  t.equal(row.data, 1)
})

void t.test('fetches initial, hydrated and persisted data once', async (t) => {
  const page = await setUp(t)
  page.store.rows.fill(1)
  await page.joined()
  hydrate(page.queryClient, dehydrateRow(page, Date.now()))
  let isStored = true
  const rows = [
    page.showRow(0),
    page.showRow(1, { initialData: 0 }),
    page.showRow(2, {
      persister (queryFn: (context: object) => unknown, context: object) {
        const data = isStored ? 0 : queryFn(context)
        isStored = false
        return data
      }
    })
  ]
  await page.settle()
  t.strictSame([rows.map(({ data }) => data), page.store.reads], [[1, 1, 1], [0, 1, 2]])
})

void t.test('fetches again when a slow rendering replaces newer data', async (t) => {
  const page = await setUp(t)
  page.store.rows[0] = 1
  await page.joined()
  const row = page.showRow(0)
  await until(() => row.data === 1 && row.observer.getCurrentResult().dataUpdatedAt < Date.now())
  hydrate(page.queryClient, dehydrateRow(page, Date.now()))
  t.equal(row.data, 0)
  await page.settle()
  t.equal(row.data, 1)
})
