import {
  Type, type FastifyPluginAsyncTypebox, type Static, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure, topic } from 'fastify-websock'

const Nick = Type.String({ maxLength: 32, default: 'guest' })
const Said = Type.Object({
  event: Type.Literal('said'),
  nick: Type.String({ default: 'guest' }),
  text: Type.String()
})
const Joined = Type.Object({
  event: Type.Literal('joined'),
  recovered: Type.Boolean(),
  position: Type.String()
})

const procedure = createProcedure<{
  State: { id: string, nick: string }
  TypeProvider: TypeBoxTypeProvider
}>()

/** The last 500 messages of a room, for up to two minutes. */
function history (id: string) {
  return topic<{ Message: Static<typeof Said> }>(`room ${id}`, {
    keep: { messages: 500, ms: 120_000 }
  })
}

const say = procedure.mutation({
  input: Type.Object({ text: Type.String({ maxLength: 2000 }) }),
  output: Type.Null(),
  async handler ({ text }, { append, ref, state: { id, nick } }) {
    await append(history(id), { event: 'said', nick, text }, { id: [nick, ref] })
    return null
  }
})

/**
 * A chat with one room per connection. A client that reconnects puts its last position in the URL,
 * and receives the messages that it missed. For several rooms, see message-history.ts.
 *
 * Anyone can enter any room under any nick. In production, check both in `init`, before `follow`.
 */
export const away: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/rooms/:id', {
    schema: {
      params: Type.Object({ id: Type.String({ maxLength: 64 }) }),
      querystring: Type.Object({ nick: Nick, since: Type.Optional(Type.String()) }),
      websocket: { send: Type.Union([Said, Joined]) }
    },
    websocketHandler: {
      async init ({ params: { id }, query: { nick, since } }, ws) {
        const { recovered, position } = await ws.follow(history(id), since, { last: 50 })
        return ws.push({ event: 'joined', recovered, position }, { id, nick })
      },
      procedures: { say }
    }
  })
}
