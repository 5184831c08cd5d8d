import t, { type Test } from 'tap'
import { setUp } from '../../helpers/client/tanstack.ts'
import { until } from '../../helpers/until.ts'

const FINAL_STATUS = [
  { status: 400 },
  { status: 403 },
  { status: 404 },
  { status: '404' },
  { response: { status: 404 } },
  { status: 410, response: { status: 410 } },
  { status: 'NOT_FOUND', response: { status: 404 } },
  { statusCode: null, status: 404 }
]

const FINAL_STATUS_CODE = [
  { statusCode: 401 },
  { statusCode: 408 },
  { statusCode: 401, status: 401 },
  { statusCode: 404, status: 503 }
]

const TEMPORARY = [
  ...[401, 408, 429, 503].flatMap((status) => [{ status }, { response: { status } }]),
  { status: '401' },
  { status: 0 },
  { status: 304 },
  { status: 'FETCH_ERROR' },
  { status: Symbol('failed') },
  { status: null, response: null },
  { status: 503, response: { status: 404 } },
  { statusCode: 429 },
  { statusCode: 503, status: 404 },
  {}
]

/** Shows a query for each kind of error. Only the call with this number throws it. */
async function showQueries (t: Test, failingCall: number, isKept: boolean) {
  const page = await setUp(t, { isKept })
  await page.joined()
  const queries = [...FINAL_STATUS_CODE, ...FINAL_STATUS, ...TEMPORARY].map((fields, index) => {
    const query = { fields, calls: 0 }
    page.show({
      queryKey: ['other', index],
      async queryFn () {
        query.calls++
        if (query.calls === failingCall) throw Object.assign(new Error('It failed'), fields)
        return query.calls
      }
    })
    return query
  })
  await page.settle()

  /** Waits for this number of retries, and returns the errors that were retried. */
  async function findRetried (count: number): Promise<object[]> {
    const retried = () => queries.filter(({ calls }) => calls > failingCall)
    await until(() => retried().length >= count)
    await page.settle()
    return retried().map(({ fields }) => fields)
  }
  return { ...page, findRetried }
}

void t.test("retries a refetch unless the error's status is final", async (t) => {
  const page = await showQueries(t, 2, false)
  await page.store.broadcast(page.app, { refetch: [{ path: 'other' }] })
  t.strictSame(await page.findRetried(TEMPORARY.length), TEMPORARY)
})

void t.test('with history, a reconnect skips only a final statusCode', async (t) => {
  const page = await showQueries(t, 1, true)
  const expected = [...FINAL_STATUS, ...TEMPORARY]
  page.cut()
  t.strictSame(await page.findRetried(expected.length), expected)
  t.strictSame(page.joins, [false, true])
})

void t.test('the next change refetches a query that got a 404', async (t) => {
  const page = await setUp(t)
  await page.joined()
  let exists = false
  const avatar = page.show({
    queryKey: ['avatar'],
    async queryFn () {
      if (!exists) throw Object.assign(new Error('Not found'), { status: 404 })
      return 'ann.png'
    }
  })
  await page.store.broadcast(page.app, { refetch: [{ path: 'avatar' }] })
  await page.settle()
  t.equal(avatar.observer.getCurrentResult().status, 'error')

  exists = true
  await page.store.broadcast(page.app, { refetch: [{ path: 'avatar' }] })
  await page.settle()
  t.equal(avatar.data, 'ann.png')
})
