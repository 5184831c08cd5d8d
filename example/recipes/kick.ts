import { Type, type FastifyPluginAsyncTypebox } from '@fastify/type-provider-typebox'
import { topic, typed } from 'fastify-websock'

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
const BANNED = [4001, 'banned'] as const

const connectionsOf = (user: string) => topic<{ Info: 'banned' }>(`user ${user}`)

/** `PUT /bans/:user` closes every connection of that user, on any node, and rejects new ones. */
export const kick: FastifyPluginAsyncTypebox<KickOptions> = async (app, { bans }) => {
  app.get('/ws/app', {
    schema: {
      querystring: User,
      websocket: { receive: Say, send: Said, info: typed<'banned'>() }
    },
    websocketHandler: {
      async init ({ query: { user } }, ws) {
        // Subscribe and track before the check, so that a ban between the two is not missed.
        ws.subscribe(connectionsOf(user))
        await ws.subscriptionReady(connectionsOf(user))
        ws.track(connectionsOf(user), user)
        if (await bans.has(user)) {
          return ws.stop('normal', BANNED)
        }
        ws.subscribe('lobby')
        return ws.ok({ user })
      },
      // The ban may not have reached this connection yet, and a closing one gets no new infos.
      async guard (_message, { user }, ws) {
        if (await bans.has(user)) {
          return ws.stop('normal', BANNED)
        }
      },
      handleIn ({ text }, { user }, ws) {
        ws.broadcast('lobby', { user, text })
      },
      handleInfo: (_banned, _state, ws) => ws.stop('normal', BANNED),
      // A ban may have been lost in a broker outage. For an outage of the node that has stored it,
      // this needs the plugin option `remoteGaps: true`.
      async handleGap (_gap, { user }, ws) {
        if (await bans.has(user)) {
          return ws.stop('normal', BANNED)
        }
      }
    }
  })

  app.put('/bans/:user', { schema: { params: User } }, async ({ params: { user } }, reply) => {
    await bans.add(user)
    // Closes immediately, without handling the messages that the client has already sent.
    for (const { address } of app.websock.presence(connectionsOf(user))) {
      app.websock.ref(address).close(...BANNED)
    }
    // Reaches the connections whose presence entry has not arrived on this node yet.
    app.websock.publish(connectionsOf(user), 'banned')
    return reply.code(204).send()
  })
}
