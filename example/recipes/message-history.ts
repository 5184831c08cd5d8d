import {
  Type, type FastifyPluginAsyncTypebox, type Static, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure, topic, withTypeProvider, type ContractOf } from 'fastify-websock'

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Said = Type.Object({ nick: Type.String(), text: Type.String() })

const procedure = createProcedure<{ State: { nick: string }, TypeProvider: TypeBoxTypeProvider }>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

/** The last 500 messages of a room, for up to a day. */
function history (room: string) {
  return topic<{ Message: Static<typeof Said> }>(`room ${room}`, {
    keep: { messages: 500, ms: 86_400_000 }
  })
}

const watch = procedure.join({
  input: Type.Object({ room: Name }),
  message: Said,
  async handler ({ room }, call) {
    await call.follow(history(room), { last: 50 })
  }
})

const say = procedure.mutation({
  input: Type.Object({ room: Name, text: Type.String({ minLength: 1, maxLength: 2000 }) }),
  async handler ({ room, text }, { append, ref, state: { nick } }) {
    await append(history(room), { nick, text }, { id: [nick, ref] })
  }
})

const route = defineWebsocketRoute({
  schema: { querystring: Type.Object({ nick: Name }) },
  websocketHandler: {
    init: ({ query }, ws) => ws.ok({ nick: query.nick }),
    procedures: { watch, say }
  }
})

export type Contract = ContractOf<typeof route>

/** A chat that replays missed messages, and deduplicates retried ones. */
export const messageHistory: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/rooms', route)
}
