import { Type } from 'typebox'
import { z } from 'zod'
import { loadBuilt } from '../helpers/built.ts'

// The login recipe imports the built package, so the rest of its app must too.
const { createProcedure, topic, typed } = loadBuilt('fastify-websock')

export type Library = 'typebox' | 'zod'

const SCHEMAS = {
  typebox: {
    InRoom: Type.Object({ room: Type.String() }),
    NewMessage: Type.Object({ room: Type.String(), text: Type.String() }),
    Message: Type.Object({ nick: Type.String(), text: Type.String() })
  },
  zod: {
    InRoom: z.strictObject({ room: z.string() }),
    NewMessage: z.strictObject({ room: z.string(), text: z.string() }),
    Message: z.object({ nick: z.string(), text: z.string() })
  }
}

const messagesOf = (room: string) =>
  topic(`messages ${room}`, { keep: { messages: 500, ms: 3_600_000 } })

/** Returns the procedures of a chat with history and presence. The state has the user's `nick`. */
export function createChat (library: Library): object {
  const { InRoom, NewMessage, Message } = SCHEMAS[library]
  const procedure = createProcedure()
  return {
    enter: procedure.join({
      input: InRoom,
      message: typed(),
      async handler ({ room }: any, call: any) {
        const members = `members ${room}`
        await call.subscribe(members, {
          handlePresence ({ joins, leaves }: any) {
            for (const { key, last } of leaves) {
              if (last) call.send({ nick: key, isOnline: false })
            }
            for (const { key, first } of joins) {
              if (first) call.send({ nick: key, isOnline: true })
            }
          }
        })
        call.track(members, call.state.nick)
        return [...new Set(call.server.websock.presence(members).map(({ key }: any) => key))]
      }
    }),
    watch: procedure.join({
      input: InRoom,
      message: Message,
      async handler ({ room }: any, call: any) {
        await call.follow(messagesOf(room), { last: 20 })
      }
    }),
    say: procedure.mutation({
      input: NewMessage,
      async handler ({ room, text }: any, call: any) {
        const { nick } = call.state
        await call.append(messagesOf(room), { nick, text }, { id: [nick, call.ref] })
      }
    }),
    greet: procedure.query({
      input: InRoom,
      handler: ({ room }: any, { state }: any) => `Welcome to ${room}, ${state.nick}`
    })
  }
}
