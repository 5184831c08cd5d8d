import t, { type Test } from 'tap'
import { queryOf, type QueryFilter } from '../../../src/client/index.ts'
import { setUp } from '../../helpers/client/tanstack.ts'
import { until } from '../../helpers/until.ts'

const ALL = 'five fiveAsText six list count ann bob userCount ids nested'

const CASES: ReadonlyArray<readonly [refetch: unknown, refetched: string]> = [
  [[], ''],
  [undefined, ''],
  [[{}], ALL],
  [[{ path: 'ticket' }], ''],
  [[{ path: 'tickets' }], 'five fiveAsText six list count'],
  [[{ path: 'tickets.get', input: { id: 5 } }], 'five fiveAsText'],
  [[{ path: 'tickets', input: { id: 6, status: 'open' } }], 'six list count'],
  [[{ path: 'tickets.list', input: { constructor: 'Lotus' } }], 'list'],
  [[{ path: 'users.get', input: 'ann' }, { path: 'tickets.count' }], 'count ann'],
  [[{ path: 'users', input: 'bob' }], 'bob userCount'],
  [[{ path: 'many', input: [3] }], 'ids'],
  [[{ path: 'report', input: { where: { team: 1, at: new Date(5) } } }], 'nested'],
  [[{ path: 'report', input: { where: { team: 2 } } }], ''],
  // Malformed messages.
  [[null], ALL],
  [[{ path: 5 }], ALL],
  ['tickets', ALL],
  [null, ALL]
]

async function showAll (t: Test, only?: QueryFilter[]) {
  const page = await setUp(t)
  await page.joined({ only })
  const { tickets, users, many, report } = page.api as any
  const queries = {
    five: queryOf(tickets.get, { id: 5 }),
    fiveAsText: queryOf(tickets.get, { id: '5' }),
    six: queryOf(tickets.get, { id: 6 }),
    list: queryOf(tickets.list, { status: null }),
    count: queryOf(tickets.count, undefined),
    ann: queryOf(users.get, 'ann'),
    bob: queryOf(users.get, 'bob'),
    userCount: queryOf(users.count, undefined),
    ids: queryOf(many, [1, 2]),
    nested: queryOf(report, { where: { team: 1, at: new Date(0) } })
  }
  const fetched: string[] = []
  for (const [name, { queryKey }] of Object.entries(queries)) {
    page.show({ queryKey, queryFn: () => fetched.push(name) })
  }
  await page.settle()

  async function refetchedBy (refetch: unknown): Promise<string> {
    fetched.length = 0
    await page.store.broadcast(page.app, { refetch } as never)
    await page.settle()
    return fetched.join(' ')
  }
  return { ...page, fetched, refetchedBy }
}

void t.test('a filter leaves out only the queries whose keys contradict it', async (t) => {
  const { refetchedBy, errors } = await showAll(t)
  for (const [refetch, refetched] of CASES) {
    t.equal(await refetchedBy(refetch), refetched, String(JSON.stringify(refetch)))
  }
  t.strictSame(errors, [])
})

void t.test('finds the input in a key that was copied, as Vue does, or extended', async (t) => {
  const page = await setUp(t)
  await page.joined()
  const { users } = page.api as any
  const keys = {
    count: [...queryOf(users.count, undefined).queryKey],
    ann: [...queryOf(users.get, 'ann').queryKey, 'en'],
    bob: [...queryOf(users.get, 'bob').queryKey, 'en']
  }
  const fetched: string[] = []
  for (const [name, queryKey] of Object.entries(keys)) {
    page.show({ queryKey, queryFn: () => fetched.push(name) })
  }
  await page.settle()
  fetched.length = 0
  await page.store.broadcast(page.app, { refetch: [{ path: 'users', input: 'ann' }] })
  await page.settle()
  t.strictSame(fetched, ['count', 'ann'])
})

void t.test('only limits what messages and reconnects refetch', async (t) => {
  const page = await showAll(t, [{ path: 'users.get' }, { path: 'sentinel' }])
  t.equal(await page.refetchedBy([{}]), 'ann bob')
  page.fetched.length = 0
  page.cut()
  await until(() => page.joins.length === 2)
  await page.settle()
  t.equal(page.fetched.join(' '), 'ann bob')
})
