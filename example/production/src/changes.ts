import { topic } from 'fastify-websock'
import { encodeBroadcast } from 'fastify-websock/postgres'
import type { PoolClient } from 'pg'
import { z } from 'zod'
import { member } from './access.ts'
import { Id } from './procedure.ts'

const ItemSchema = z.object({ id: Id, text: z.string() })
export type Item = z.infer<typeof ItemSchema>

const ChangeSchema = z.discriminatedUnion('event', [
  z.object({ event: z.literal('saved'), item: ItemSchema }),
  z.object({ event: z.literal('deleted'), itemId: Id })
])
type Change = z.infer<typeof ChangeSchema>

function changesOf (listId: number) {
  return topic<{ Message: Change }>(`list ${listId}`, { keep: { messages: 1000, ms: 60_000 } })
}

/** Sends a change to the list's viewers on every node, if the transaction of `db` commits. */
export async function announce (db: PoolClient, listId: number, change: Change): Promise<void> {
  await db.query('SELECT websock.broadcast($1)', [encodeBroadcast(changesOf(listId), change)])
}

export const watch = member.join({
  input: z.strictObject({ listId: Id }),
  output: z.array(ItemSchema),
  message: ChangeSchema,
  async handler ({ listId }, call) {
    // Follow before you load, so that no change falls between the two.
    await call.follow(changesOf(listId))
    const { rows } = await call.server.pg.query<Item>(
      'SELECT id, text FROM items WHERE list_id = $1',
      [listId]
    )
    return rows
  }
})
