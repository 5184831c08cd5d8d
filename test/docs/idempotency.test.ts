// Runs the form of "Retries and idempotency" against the handler of that page.
import t, { type Test } from 'tap'
import { evaluateBlock, openTab, serveProcedures } from './procedure-blocks.ts'

const PAGE = 'guides/idempotency'

async function openForm (t: Test) {
  const orders = new Map<string, string>()
  const db = {
    failsAfterWrite: false,
    async orderOnce (user: string, ref: string, item: string) {
      const key = `${user} ${ref}`
      if (!orders.has(key)) orders.set(key, item)
      if (db.failsAfterWrite) throw new Error('The commit was not confirmed')
    }
  }
  const procedures = await evaluateBlock(PAGE, 'db.orderOnce', '{ order }', { db })
  const { api } = openTab(t, await serveProcedures(t, procedures))
  const submit = await evaluateBlock(PAGE, 'function submit', 'submit', { api })
  return { db, submit, listOrders: () => [...orders.values()] }
}

void t.test('stores one order for each double click', async (t) => {
  const { submit, listOrders } = await openForm(t)
  for (const item of ['book', 'pen', 'pen']) await Promise.all([submit(item), submit(item)])
  t.strictSame(listOrders(), ['book', 'pen', 'pen'])
})

void t.test('stores another order while the first is pending', async (t) => {
  const { submit, listOrders } = await openForm(t)
  await Promise.all([submit('book'), submit('pen'), submit('book')])
  t.strictSame(listOrders(), ['book', 'pen'])
})

void t.test('keeps the ref of a failed order for that order alone', async (t) => {
  const { db, submit, listOrders } = await openForm(t)
  db.failsAfterWrite = true
  await t.rejects(submit('book'), { name: 'ReplyError', statusCode: 500 })
  db.failsAfterWrite = false
  await submit('pen')
  await submit('book')
  t.strictSame(listOrders(), ['book', 'pen'])
})

void t.test('a late reply to a second click does not duplicate the next order', async (t) => {
  const { submit, listOrders } = await openForm(t)
  const clicks = [submit('book'), submit('book')]
  await Promise.all(clicks.map((click) => click.then(() => submit('book'))))
  t.strictSame(listOrders(), ['book', 'book'])
})
