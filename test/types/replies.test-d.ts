import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import {
  typed,
  withTypeProvider,
  type CallbacksOf,
  type ContractOf,
  type WebsocketContext,
  type WebsocketHandler
} from '../../src/index.ts'
import { connect } from '../../src/client/index.ts'
import { expectType } from './expect.ts'

const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('buy'), item: Type.String() }),
      Type.Object({ event: Type.Literal('cancel') }),
      Type.Object({ event: Type.Literal('typing') })
    ]),
    send: Type.Object({ event: Type.Literal('sold') }),
    replies: {
      buy: Type.Object({ order: Type.Integer(), status: Type.Literal('open') }),
      cancel: Type.Null()
    }
  }
}
interface State { count: number }
const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

// An inline route infers the message, the state and the reply.
app.get('/inline', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    mapError: (error) => error instanceof RangeError ? new Error('mapped') : undefined,
    on: {
      event: {
        async buy ({ item, ref }, { count }, ws) {
          expectType<string>()(item)
          expectType<string | undefined>()(ref)
          expectType<number>()(count)
          if (count > 9) return ws.stop('restart')
          if (count > 3) return ws.reply(new Error(), { count })
          // @ts-expect-error -- a field has the wrong type
          ws.reply({ order: 'a', status: 'open' })
          // @ts-expect-error -- the reply of another request
          ws.reply(null)
          // @ts-expect-error -- this reply needs a value
          ws.reply()
          // @ts-expect-error -- a missing await
          ws.reply(Promise.resolve({ order: 1, status: 'open' as const }))
          // @ts-expect-error -- a task that returns nothing
          ws.replyLater(async () => {})
          // @ts-expect-error -- a state of another type
          ws.reply({ order: 1, status: 'open' }, { count: '1' })
          return ws.replyLater(async () => ({ order: 1, status: 'open' }), { count: count + 1 })
        },
        cancel (_message, { count }, { reply, replyLater }) {
          if (count === 1) return reply(null)
          if (count === 2) return reply(undefined, { count: 3 })
          if (count === 3) return replyLater(async () => {})
          return reply()
        },
        // @ts-expect-error -- this message is not a request
        typing: (_message, _state, ws) => { ws.reply() }
      }
    }
  }
})

// Every path of a request's callback must reply.
app.get('/missing', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: {
      event: {
        // @ts-expect-error -- one path has no reply
        async buy (_message, { count }, ws) {
          if (count > 0) return ws.reply({ order: 1, status: 'open' })
        },
        cancel: (_message, _state, ws) => ws.reply(),
        typing () {}
      }
    }
  }
})

// Callbacks can be declared apart from the route, as in other files.
type Callbacks = CallbacksOf<TypeBoxTypeProvider, typeof schema, State>
const buy: Callbacks['buy'] = async ({ item }, { count }, ws) =>
  ws.reply({ order: item.length, status: 'open' }, { count: count + 1 })
const cancel: Callbacks['cancel'] = (_message, _state, ws) => ws.reply()
const typing: Callbacks['typing'] = (_message, _state, ws) => ws.push({ event: 'sold' })
// @ts-expect-error -- a push is not a reply
export const pushes: Callbacks['cancel'] = (_message, _state, ws) => ws.push({ event: 'sold' })

app.get('/by-reference', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: { event: { buy, cancel, typing } }
  }
})

export const shop = defineWebsocketRoute({
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: {
      event: {
        buy,
        cancel (_message, state, ws) {
          expectType<State>()(state)
          return ws.reply()
        }
      }
    },
    handleIn () {}
  }
})
app.get('/defined', shop)

// So can hand-typed callbacks on a route without replies.
type Ws = WebsocketContext<{ event: 'sold' }, unknown, State>
const count = (_message: unknown, state: State, ws: Ws) => ws.ok({ count: state.count + 1 })
app.get('/no-replies', {
  schema: { websocket: { receive: schema.websocket.receive, send: schema.websocket.send } },
  websocketHandler: {
    init: (_args, ws) => ws.ok<State>({ count: 0 }),
    on: { event: { buy: count, cancel: count, typing: count } }
  }
})

// Route generics replace the schemas' types.
interface Generics {
  Receive: { event: 'add', by: number }
  Replies: { add: number }
  State: State
}
Fastify().get<Generics>('/generics', {
  schema: { websocket: { receive: typed(), replies: { add: typed() } } },
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: {
      event: {
        add ({ by }, state, ws) {
          // @ts-expect-error -- not a number
          ws.reply('1')
          return ws.reply(state.count + by)
        }
      }
    }
  }
})
export const handler: WebsocketHandler<Generics> = {
  on: { event: { add: ({ by }, _state, ws) => ws.reply(by) } }
}

// With zod, the handler passes the output of a codec and the client receives its input.
const Time = z.codec(z.string(), z.date(), {
  decode: (text) => new Date(text), encode: (date) => date.toISOString()
})
export const clock = withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: {
    websocket: {
      receive: z.discriminatedUnion('type', [z.object({ type: z.literal('set'), to: Time })]),
      replies: { set: z.object({ at: Time }) }
    }
  },
  websocketHandler: { on: { type: { set: ({ to }, _state, ws) => ws.reply({ at: to }) } } }
})
const zodSchema = {
  websocket: { receive: z.object({ type: z.literal('reset') }), replies: { reset: z.void() } }
}
const reset: CallbacksOf<ZodTypeProvider, typeof zodSchema, State, 'type'>['reset'] =
  (_message, _state, ws) => ws.reply(undefined, { count: 0 })
Fastify().withTypeProvider<ZodTypeProvider>().get('/zod', {
  schema: zodSchema,
  websocketHandler: { init: async (_args, ws) => ws.ok({ count: 1 }), on: { type: { reset } } }
})

// The contract gives each request its own reply type.
export async function useContracts (): Promise<void> {
  const client = connect<ContractOf<typeof shop>>('/')
  const order = await client.request({ event: 'buy', item: 'tea' })
  expectType<{ order: number, status: 'open' }>()(order)
  expectType<null>()(await client.request({ event: 'cancel' }))
  // @ts-expect-error -- this message is not a request
  await client.request({ event: 'typing' })

  const clockClient = connect<ContractOf<typeof clock>, 'type'>('/', { field: 'type' })
  expectType<{ at: string }>()(await clockClient.request({ type: 'set', to: '' }))
}
