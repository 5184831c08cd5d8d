import {
  Type, type FastifyPluginAsyncTypebox, type Static, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure, topic, withTypeProvider, type ContractOf } from 'fastify-websock'

const UserId = Type.String({ minLength: 1, maxLength: 64 })
const Notice = Type.Object({ text: Type.String() })

const procedure = createProcedure<{ State: { user: string }, TypeProvider: TypeBoxTypeProvider }>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

/** The last 100 notices of a user, for up to an hour. */
function noticesOf (user: string) {
  return topic<{ Message: Static<typeof Notice> }>(`notices ${user}`, {
    keep: { messages: 100, ms: 3_600_000 }
  })
}

const route = defineWebsocketRoute({
  schema: { querystring: Type.Object({ user: UserId }) },
  websocketHandler: {
    init: ({ query }, ws) => ws.ok({ user: query.user }),
    procedures: {
      notices: procedure.join({
        message: Notice,
        async handler (_input, call) {
          await call.follow(noticesOf(call.state.user), { last: 100 })
        }
      })
    }
  }
})

export type Contract = ContractOf<typeof route>

/** `POST /notices/:user` sends a notice to every connection of that user, on any node. */
export const pushFromHttp: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/notices', route)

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
    const position = await app.websock.broadcast(notices, { text }, { id })
    if (position === undefined) {
      // The broker has not confirmed the notice. The caller retries with the same id.
      return reply.code(503).send()
    }
    return reply.code(204).send()
  })
}
