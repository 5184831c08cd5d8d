import {
  Type, type FastifyPluginAsyncTypebox, type Static
} from '@fastify/type-provider-typebox'
import { topic } from 'fastify-websock'

const LAST = 50

const Nick = Type.String({
  minLength: 1,
  maxLength: 32,
  description: 'a name in the room',
  examples: ['ann']
})
const At = Type.Integer({ description: 'milliseconds since 1970' })

const Ref = Type.Unsafe<string | undefined>(Type.String({
  minLength: 1,
  maxLength: 64,
  description: 'chosen by the client: a message that it repeats with the same one is said once'
}))

const ToServer = Type.Union([
  Type.Object(
    {
      event: Type.Literal('say'),
      text: Type.String({ minLength: 1, maxLength: 2000 }),
      ref: Type.Optional(Ref)
    },
    {
      title: 'Say something to all clients in the room',
      examples: [{ event: 'say', text: 'Hello!' }]
    }
  )
])
const Position = Type.Optional(Type.String({
  description: 'where the client stands now: the `since` of its next connection'
}))
const Said = Type.Object(
  {
    event: Type.Literal('said'),
    from: Nick,
    text: Type.String(),
    at: At,
    ref: Type.Optional(Ref),
    position: Position
  },
  { title: 'A client said something' }
)
const ToClient = Type.Union([
  Said,
  Type.Object({ event: Type.Literal('joined'), nick: Nick, at: At }, { title: 'A client joined' }),
  Type.Object({ event: Type.Literal('left'), nick: Nick, at: At }, { title: 'A client left' }),
  Type.Object(
    {
      event: Type.Literal('here'),
      nicks: Type.Array(Nick),
      position: Position,
      recovered: Type.Optional(Type.Boolean({
        description: `true: all messages behind \`since\` follow; false: only the last ${LAST}`
      }))
    },
    { title: 'The clients in the room: the first message' }
  ),
  Type.Object({ ref: Ref }, { title: 'The message with this ref has been said' })
])

/** What is said in a room. It is kept for clients that come back. */
const talk = (room: string) =>
  topic<{ Message: Static<typeof Said> }>(room, { keep: { messages: LAST, ms: 86_400_000 } })

/**
 * A chat with rooms. A message is broadcast to all sockets in the room, on every node when there is
 * an engine. docs/guides/message-history.md explains how nothing is missed.
 */
export const chat: FastifyPluginAsyncTypebox = async (app) => {
  const listNicks = (room: string): string[] =>
    [...new Set(app.websock.presence(room).map(({ key }) => key))]

  app.get('/ws/chat/:room', {
    schema: {
      summary: 'A chat with rooms',
      description:
        'A message goes to all clients in the room, the sender included. The last ' +
        `${LAST} are kept for a day, for clients with a \`since\`.`,
      tags: ['demo'],
      params: Type.Object({
        room: Type.String({ minLength: 1, maxLength: 64, examples: ['lobby'] })
      }),
      querystring: Type.Object({
        nick: Nick,
        since: Type.Optional(Type.String({
          description: 'the newest `position` that the client has; empty at its first visit'
        }))
      }),
      websocket: { receive: ToServer, send: ToClient }
    },
    websocketHandler: {
      async init ({ params, query: { nick, since } }, ws) {
        const room = `chat ${params.room}`
        ws.subscribe(room)
        ws.track(room, nick)
        // A client without a `since` knows no history: it gets what is said from now on.
        const last = since === undefined ? 0 : LAST
        const followed = await ws.follow(talk(room), since, { last })
        return ws.push({
          event: 'here',
          nicks: listNicks(room),
          ...(since !== undefined && followed)
        }, { room, nick })
      },
      on: {
        event: {
          async say ({ text, ref }, { room, nick }, ws) {
            const position = await app.websock.broadcast(talk(room), {
              event: 'said', from: nick, text, at: Date.now(), ref
            }, { id: [nick, ref] })
            // A client without a `ref` expects no answer.
            if (position !== undefined && ref !== undefined) return ws.push({ ref })
          }
        }
      },
      handlePresence: ({ joins, leaves }, _state, ws) =>
        ws.push([
          ...leaves.filter(({ last }) => last)
            .map(({ key }) => ({ event: 'left' as const, nick: key, at: Date.now() })),
          ...joins.filter(({ first }) => first)
            .map(({ key }) => ({ event: 'joined' as const, nick: key, at: Date.now() }))
        ]),
      handleGap: (_gap, { room }, ws) => ws.push({ event: 'here', nicks: listNicks(room) })
    }
  })
}
