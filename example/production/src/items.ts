import createError from '@fastify/error'
import { z } from 'zod'
import { member } from './access.ts'
import { announce, watch } from './changes.ts'
import { Id, Text } from './procedure.ts'
import { writeOnce } from './write-once.ts'

const MAX_ITEMS = 1000
const ListIsFull = createError('LIST_IS_FULL', 'This list is full', 409)
const NoSuchItem = createError('NO_SUCH_ITEM', 'This list has no such item', 404)

const add = member.mutation({
  input: z.strictObject({ listId: Id, text: Text }),
  output: Id,
  // An insert replaces nothing, so it has no target.
  handler: ({ listId, text }, call) => writeOnce(call, null, async (db) => {
    // The lock keeps the count true until the commit.
    await db.query('SELECT FROM lists WHERE id = $1 FOR NO KEY UPDATE', [listId])
    const { rows: [{ count }] } = await db.query(
      'SELECT count(*)::integer FROM items WHERE list_id = $1',
      [listId]
    )
    if (count >= MAX_ITEMS) {
      throw new ListIsFull()
    }
    const { rows: [item] } = await db.query(
      'INSERT INTO items (list_id, text) VALUES ($1, $2) RETURNING id, text',
      [listId, text]
    )
    await announce(db, listId, { event: 'saved', item })
    return item.id
  })
})

const edit = member.mutation({
  input: z.strictObject({ listId: Id, itemId: Id, text: Text }),
  async handler ({ listId, itemId, text }, call) {
    await writeOnce(call, `text of item ${itemId}`, async (db) => {
      const { rows: [item] } = await db.query(
        'UPDATE items SET text = $3 WHERE list_id = $1 AND id = $2 RETURNING id, text',
        [listId, itemId, text]
      )
      if (item === undefined) {
        throw new NoSuchItem()
      }
      await announce(db, listId, { event: 'saved', item })
    })
  }
})

const remove = member.mutation({
  input: z.strictObject({ listId: Id, itemId: Id }),
  async handler ({ listId, itemId }, call) {
    // Nothing can bring a deleted item back, so the order does not matter.
    await writeOnce(call, null, async (db) => {
      const { rowCount } = await db.query(
        'DELETE FROM items WHERE list_id = $1 AND id = $2',
        [listId, itemId]
      )
      if (rowCount === 0) {
        throw new NoSuchItem()
      }
      await announce(db, listId, { event: 'deleted', itemId })
    })
  }
})

export const items = { watch, add, edit, remove }
