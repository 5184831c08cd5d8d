import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import {
  topic, typed, withTypeProvider, type CallbacksOf, type ContractOf
} from '../../src/index.ts'
import { connect, join } from '../../src/client/index.ts'
import { expectType } from './expect.ts'

const room = topic<{ Message: { text: string } }>('room', { keep: { messages: 1, ms: 1 } })
const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('open'), id: Type.String() }),
      Type.Object({ event: Type.Literal('count') }),
      Type.Object({ event: Type.Literal('say'), text: Type.String() })
    ]),
    send: Type.Object({ text: Type.String() }),
    joins: { open: Type.String(), count: Type.Integer() },
    replies: { say: Type.Null() }
  }
}

const open: CallbacksOf<TypeBoxTypeProvider, typeof schema, { user: string }>['open'] =
  async ({ since }, { user }, ws) => {
    expectType<string>()(since)
    await ws.follow(room, since)
    return ws.reply(user)
  }

export const route = withTypeProvider<TypeBoxTypeProvider>().defineWebsocketRoute({
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ user: 'ann' }),
    on: {
      event: {
        open,
        count (_message, _state, ws) {
          // @ts-expect-error -- the reply of another join
          ws.reply('1')
          // @ts-expect-error -- a join cannot reply later
          ws.replyLater(() => 1)
          return ws.reply(1)
        },
        async say (message, { user }, ws) {
          const { text, ref } = message
          // @ts-expect-error -- only a join has `since`
          await ws.follow(room, message.since)
          // @ts-expect-error -- the id is required
          await ws.append(room, { text })
          // @ts-expect-error -- a message of another type
          await ws.append(room, { text: 1 }, { id: ref })
          // @ts-expect-error -- the topic is not kept
          await ws.append(topic<{ Message: { text: string } }>('plain'), { text }, { id: ref })
          await ws.append(room, { text }, { id: [user, ref] })
          await ws.append(room, { text }, { id: [42, ref] })
          return ws.reply()
        }
      }
    }
  }
})

// Route generics replace the schemas' types.
interface Generics { Receive: { event: 'open' }, Send: { text: string }, Joins: { open: boolean } }
Fastify().get<Generics>('/', {
  schema: { websocket: { receive: typed(), send: typed(), joins: { open: typed() } } },
  websocketHandler: { on: { event: { open: ({ since }, _state, ws) => ws.reply(since === '') } } }
})

// The contract gives each join its own result type.
const client = connect<ContractOf<typeof route>>('/')
join(client, { event: 'open', id: 'a' }, {
  onJoin: ({ result }) => expectType<string>()(result),
  onMessage: ({ text }) => expectType<string>()(text)
})
join(client, { event: 'count' }, { onJoin: ({ result }) => expectType<number>()(result) })
// @ts-expect-error -- a request is not a join
join(client, { event: 'say', text: 'a' }, {})
// @ts-expect-error -- a join is not a request
void client.request({ event: 'open', id: 'a' })
