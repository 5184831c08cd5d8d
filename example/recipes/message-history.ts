import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import { topic } from 'fastify-websock'

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Open = Type.Object({ event: Type.Literal('open'), room: Name })
const Say = Type.Object({
  event: Type.Literal('say'),
  room: Name,
  text: Type.String({ minLength: 1, maxLength: 2000 })
})
const Said = Type.Object({ event: Type.Literal('said'), nick: Name, text: Type.String() })

export const schema = {
  querystring: Type.Object({ nick: Name }),
  websocket: {
    receive: Type.Union([Open, Say]),
    send: Said,
    joins: { open: Type.Null() },
    replies: { say: Type.Null() }
  }
}

/** The last 500 messages of a room, for up to a day. */
function history (room: string) {
  return topic<{ Message: Static<typeof Said> }>(`room ${room}`, {
    keep: { messages: 500, ms: 86_400_000 }
  })
}

/** A chat that replays missed messages, and deduplicates retried ones. */
export const messageHistory: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/rooms', {
    schema,
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ nick: query.nick }),
      on: {
        event: {
          async open ({ room, since }, _state, ws) {
            await ws.follow(history(room), since, { last: 50 })
            return ws.reply()
          },
          async say ({ room, text, ref }, { nick }, ws) {
            await ws.append(history(room), { event: 'said', nick, text }, { id: [nick, ref] })
            return ws.reply()
          }
        }
      }
    }
  })
}
