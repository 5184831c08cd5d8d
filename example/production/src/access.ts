import createError from '@fastify/error'
import { procedure } from './procedure.ts'

const Forbidden = createError('FORBIDDEN', 'You are not %s of this list', 403)

/** The topic that stands for one user's access to one list. */
export const accessTo = (listId: number, user: string): string => `access ${listId} ${user}`

export const member = procedure.use(async ({ listId }: { listId: number }, call) => {
  // Await this before the check, so that no removal falls between the two.
  await call.revokeOn(accessTo(listId, call.state.user))
  const { rows: [membership] } = await call.server.pg.query<{ isOwner: boolean }>(
    'SELECT is_owner AS "isOwner" FROM members WHERE list_id = $1 AND user_id = $2',
    [listId, call.state.user]
  )
  if (membership === undefined) {
    throw new Forbidden('a member')
  }
  return membership
})

export const owner = member.use((_input, { context }) => {
  if (!context.isOwner) {
    throw new Forbidden('the owner')
  }
})
