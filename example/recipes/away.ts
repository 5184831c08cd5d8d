import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import { topic } from 'fastify-websock'

const Nick = Type.String({ maxLength: 32, default: 'guest' })
const Say = Type.Object({ event: Type.Literal('say'), text: Type.String({ maxLength: 2000 }) })
const Said = Type.Object({ event: Type.Literal('said'), nick: Nick, text: Type.String() })
const Joined = Type.Object({
  event: Type.Literal('joined'),
  recovered: Type.Boolean(),
  position: Type.String()
})

/** The last 500 messages of a room, for up to two minutes. */
function history (id: string) {
  return topic<{ Message: Static<typeof Said> }>(`room ${id}`, {
    keep: { messages: 500, ms: 120_000 }
  })
}

/**
 * A chat with one room per connection. A client that reconnects puts its last position in the URL,
 * and receives the messages that it missed. For several rooms, see message-history.ts.
 */
export const away: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/rooms/:id', {
    schema: {
      params: Type.Object({ id: Type.String({ maxLength: 64 }) }),
      querystring: Type.Object({ nick: Nick, since: Type.Optional(Type.String()) }),
      websocket: { receive: Say, send: Type.Union([Said, Joined]), replies: { say: Type.Null() } }
    },
    websocketHandler: {
      async init ({ params: { id }, query: { nick, since } }, ws) {
        const { recovered, position } = await ws.follow(history(id), since, { last: 50 })
        return ws.push({ event: 'joined', recovered, position }, { id, nick })
      },
      on: {
        event: {
          async say ({ text, ref }, { id, nick }, ws) {
            await ws.append(history(id), { event: 'said', nick, text }, { id: [nick, ref] })
            return ws.reply()
          }
        }
      }
    }
  })
}
