import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { createProcedure } from 'fastify-websock'
import { allows, type Role } from '../shared/roles.ts'
import type { UserId } from '../shared/users.ts'
import { NoAccess, RoleTooLow } from './errors.ts'
import type { Store } from './store/store.ts'
import { accessOf } from './topics.ts'

declare module 'fastify' {
  interface FastifyInstance {
    store: Store
  }
}

/** A procedure for every user who is logged in. */
export const procedure = createProcedure<{
  State: { user: UserId }
  TypeProvider: ZodTypeProvider
}>()

/** A procedure for members who have at least this role. Its input must have a `boardId`. */
export const onBoard = (needed: Role) =>
  procedure.use(async ({ boardId }: { boardId: string }, { state, server, revokeOn }) => {
    // Before the check, so that no removal falls between the two.
    await revokeOn(accessOf(boardId, state.user, needed))
    const role = await server.store.roleOf(boardId, state.user)
    if (role === undefined) {
      throw new NoAccess()
    }
    if (!allows(role, needed)) {
      throw new RoleTooLow(needed)
    }
  })
