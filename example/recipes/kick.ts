import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'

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

/** `PUT /bans/:user` closes every connection of that user, on any node, and rejects new ones. */
export const kick: FastifyPluginAsyncTypebox<KickOptions> = async (app, { bans }) => {
  app.get('/ws/app', {
    schema: { querystring: User, websocket: { receive: Say, send: Said } },
    websocketHandler: {
      async init ({ query: { user } }, ws) {
        ws.revokeOn(`login ${user}`)
        if (await bans.has(user)) {
          return ws.stop('normal', [4403, 'BANNED'])
        }
        ws.subscribe('lobby')
        return ws.ok({ user })
      },
      handleIn ({ text }, { user }, ws) {
        ws.broadcast('lobby', { user, text })
      }
    }
  })

  app.put('/bans/:user', { schema: { params: User } }, async ({ params: { user } }, reply) => {
    // Store the ban first, or the user could connect again.
    await bans.add(user)
    // If a node does not confirm, this rejects with 503, and the caller repeats the request.
    await app.websock.revoke(`login ${user}`, { statusCode: 403, code: 'BANNED' })
    return reply.code(204).send()
  })
}
