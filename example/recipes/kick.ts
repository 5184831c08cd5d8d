import createError from '@fastify/error'
import {
  Type, type FastifyPluginAsyncTypebox, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure } from 'fastify-websock'

interface KickOptions {
  /** The banned users. A `Set` is enough for one process; several need a shared database. */
  bans: {
    has: (user: string) => boolean | Promise<boolean>
    add: (user: string) => unknown
  }
}

const User = Type.Object({ user: Type.String({ minLength: 1, maxLength: 64 }) })
const Say = Type.Object({ text: Type.String({ maxLength: 2000 }) })
const Said = Type.Object({ user: Type.String(), text: Type.String() })

const Banned = createError('BANNED', 'You are banned', 403)

const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()

/** `PUT /bans/:user` ends every join of that user, on any node, and rejects their calls. */
export const kick: FastifyPluginAsyncTypebox<KickOptions> = async (app, { bans }) => {
  const allowed = procedure.use(async (_input, { state, revokeOn }) => {
    // Before the check, so that no ban falls between the two. It does nothing in a mutation.
    await revokeOn(`login ${state.user}`)
    if (await bans.has(state.user)) {
      throw new Banned()
    }
  })

  const watch = allowed.join({
    message: Said,
    async handler (_input, call) {
      await call.subscribe('lobby')
    }
  })

  const say = allowed.mutation({
    input: Say,
    handler ({ text }, { state }) {
      app.websock.broadcast('lobby', { user: state.user, text })
    }
  })

  app.get('/ws/app', {
    schema: { querystring: User },
    websocketHandler: {
      init: ({ query: { user } }, ws) => ws.ok({ user }),
      procedures: { watch, say }
    }
  })

  app.put('/bans/:user', { schema: { params: User } }, async ({ params: { user } }, reply) => {
    // Store the ban first, or the user could join again.
    await bans.add(user)
    // If a node does not confirm, this rejects with 503, and the caller repeats the request.
    await app.websock.revoke(`login ${user}`, { statusCode: 403, code: 'BANNED' })
    return reply.code(204).send()
  })
}
