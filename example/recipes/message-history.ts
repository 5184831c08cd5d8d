import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import { topic } from 'fastify-websock'

const Nick = Type.String({ maxLength: 32, default: 'guest' })
const Ref = Type.Unsafe<string | undefined>(Type.String({ maxLength: 64 }))
const Say = Type.Object({
  event: Type.Literal('say'),
  text: Type.String({ maxLength: 2000 }),
  ref: Type.Optional(Ref)
})
const Said = Type.Object({
  event: Type.Literal('said'),
  nick: Nick,
  text: Type.String(),
  ref: Type.Optional(Ref)
})
const Joined = Type.Object({
  event: Type.Literal('joined'),
  recovered: Type.Boolean(),
  position: Type.String()
})
const Answer = Type.Object({ ref: Type.Optional(Ref) })

const room = (id: string) =>
  topic<{ Message: Static<typeof Said> }>(`room ${id}`, { keep: { messages: 500, ms: 120_000 } })

export const away: FastifyPluginAsyncTypebox = async (app) => {
  app.get('/ws/rooms/:id', {
    schema: {
      params: Type.Object({ id: Type.String({ maxLength: 64 }) }),
      querystring: Type.Object({ nick: Nick, since: Type.Optional(Type.String()) }),
      websocket: { receive: Say, send: Type.Union([Said, Joined, Answer]) }
    },
    websocketHandler: {
      async init ({ params: { id }, query: { nick, since } }, ws) {
        const followed = await ws.follow(room(id), since, { last: 50 })
        return ws.push({ event: 'joined', ...followed }, { id, nick })
      },
      async handleIn ({ text, ref }, { id, nick }, ws) {
        const said = { event: 'said', nick, text, ref } as const
        const position = await app.websock.broadcast(room(id), said, { id: [nick, ref] })
        if (position !== undefined) return ws.push({ ref })
      }
    }
  })
}
