// Runs the client of "Double clicks and reloads" against a handler that deduplicates by ref.
import t, { type Test } from 'tap'
import { z } from 'zod'
import {
  evaluateBlock, openTab, procedure, serveProcedures
} from '../../helpers/manual/procedure-blocks.ts'

async function openForm (t: Test) {
  const textsByRef = new Map<string, string>()
  const db = { failsAfterWrite: false }
  const add = procedure.mutation({
    input: z.strictObject({ listId: z.int(), text: z.string() }),
    handler ({ text }: any, { ref }) {
      if (!textsByRef.has(ref)) textsByRef.set(ref, text)
      if (db.failsAfterWrite) throw new Error('The commit was not confirmed')
    }
  })
  const { api } = openTab(t, await serveProcedures(t, { items: { add } }))
  const addItem =
    await evaluateBlock('guides/reliable-writes', 'function addItem', 'addItem', { api })
  const submit = (text: string, listId = 1): Promise<void> => addItem(listId, text)
  return { db, submit, listItems: () => [...textsByRef.values()] }
}

void t.test('stores one item for each double click', async (t) => {
  const { submit, listItems } = await openForm(t)
  for (const item of ['book', 'pen', 'pen']) await Promise.all([submit(item), submit(item)])
  t.strictSame(listItems(), ['book', 'pen', 'pen'])
})

void t.test('stores another item while the first is pending', async (t) => {
  const { submit, listItems } = await openForm(t)
  await Promise.all([submit('book'), submit('pen'), submit('book')])
  t.strictSame(listItems(), ['book', 'pen'])
})

void t.test('keeps the ref of a failed item for that item alone', async (t) => {
  const { db, submit, listItems } = await openForm(t)
  db.failsAfterWrite = true
  await t.rejects(submit('book'), { name: 'ReplyError', statusCode: 500 })
  db.failsAfterWrite = false
  await submit('pen')
  await submit('book')
  t.strictSame(listItems(), ['book', 'pen'])
})

void t.test('a late reply to a second click does not duplicate the next item', async (t) => {
  const { submit, listItems } = await openForm(t)
  const clicks = [submit('book'), submit('book')]
  await Promise.all(clicks.map((click) => click.then(() => submit('book'))))
  t.strictSame(listItems(), ['book', 'book'])
})

void t.test('stores the same text in two lists', async (t) => {
  const { submit, listItems } = await openForm(t)
  await Promise.all([submit('book', 1), submit('book', 2)])
  t.strictSame(listItems(), ['book', 'book'])
})
