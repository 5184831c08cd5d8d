import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import { topic } from 'fastify-websock'

const UserId = Type.String({ minLength: 1, maxLength: 64 })
const Notice = Type.Object({ event: Type.Literal('notice'), text: Type.String() })

export const schema = {
  querystring: Type.Object({ user: UserId }),
  websocket: {
    receive: Type.Object({ event: Type.Literal('notices') }),
    send: Notice,
    joins: { notices: Type.Null() }
  }
}

/** The last 100 notices of a user, for up to an hour. */
function noticesOf (user: string) {
  return topic<{ Message: Static<typeof Notice> }>(`notices ${user}`, {
    keep: { messages: 100, ms: 3_600_000 }
  })
}

/** `POST /notices/:user` sends a notice to every connection of that user, on any node. */
export const pushFromHttp: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/notices', {
    schema,
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ user: query.user }),
      on: {
        event: {
          async notices ({ since }, { user }, ws) {
            await ws.follow(noticesOf(user), since, { last: 100 })
            return ws.reply()
          }
        }
      }
    }
  })

  app.post('/notices/:user', {
    schema: {
      params: Type.Object({ user: UserId }),
      body: Type.Object({
        id: Type.String({ minLength: 1, maxLength: 64 }),
        text: Type.String({ maxLength: 500 })
      })
    }
  }, async ({ params, body: { id, text } }, reply) => {
    const notices = noticesOf(params.user)
    const position = await app.websock.broadcast(notices, { event: 'notice', text }, { id })
    if (position === undefined) {
      // The broker has not confirmed the notice. The caller retries with the same id.
      return reply.code(503).send()
    }
    return reply.code(204).send()
  })
}
