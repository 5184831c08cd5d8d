import createError from '@fastify/error'
import { z } from 'zod'
import { accessTo, owner } from './access.ts'
import { Id, Text } from './procedure.ts'
import { writeOnce } from './write-once.ts'

const OwnerMustStay = createError('OWNER_MUST_STAY', 'The owner cannot be removed', 409)
const Membership = z.strictObject({ listId: Id, user: Text })

export const members = {
  add: owner.mutation({
    input: Membership,
    async handler ({ listId, user }, call) {
      await writeOnce(call, accessTo(listId, user), async (db) => {
        await db.query(
          'INSERT INTO members (list_id, user_id) VALUES ($1, $2) ON CONFLICT DO NOTHING',
          [listId, user]
        )
      })
    }
  }),

  remove: owner.mutation({
    input: Membership,
    async handler ({ listId, user }, call) {
      if (user === call.state.user) {
        throw new OwnerMustStay()
      }
      await writeOnce(call, accessTo(listId, user), async (db) => {
        await db.query('DELETE FROM members WHERE list_id = $1 AND user_id = $2', [listId, user])
      })
      // Revoke after the commit, or the user could pass the check again.
      await call.server.websock.revoke(accessTo(listId, user), { statusCode: 503 })
    }
  })
}
