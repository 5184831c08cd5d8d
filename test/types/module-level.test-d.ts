/* Routes from `defineWebsocketRoute`, and their contracts. */
import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import {
  defineWebsocketRoute, typed, withTypeProvider, type ContractOf, type RawMessage, type RawSend,
  type SchemaContract
} from '../../src/index.ts'
import { expectType, same } from './expect.ts'

const { defineWebsocketRoute: define } = withTypeProvider<TypeBoxTypeProvider>()

const chatSchema = {
  params: Type.Object({ room: Type.String() }),
  querystring: Type.Object({ since: Type.Integer() }),
  websocket: {
    receive: Type.Object({ event: Type.Literal('say'), text: Type.String() }),
    send: Type.Object({ event: Type.Literal('said'), text: Type.String() }),
    info: typed<{ said: string }>()
  }
}

const chat = define({
  schema: chatSchema,
  websocketOptions: { subprotocols: ['chat'], heartbeatIntervalMs: 0 },
  websocketHandler: {
    init: ({ params }, ws) => ws.ok({ room: params.room }),
    on: {
      event: {
        say (message, state, ws) {
          expectType<{ room: string }>()(state)
          return ws.push({ event: 'said', text: message.text })
        }
      }
    }
  }
})

// The route keeps its types however it is mounted, and with any type provider or none.
const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
app.get('/chat/:room', { ...chat, onRequest: async () => {}, websocketOptions: { compress: true } })
app.route({ method: 'get', url: '/chat/:room', ...chat })
Fastify({ https: {} }).get('/chat/:room', chat)
const zod = Fastify().withTypeProvider<ZodTypeProvider>()
zod.route({ method: 'GET', url: '/chat/:room', ...chat, preHandler: [async () => {}] })
// @ts-expect-error -- an upgrade is a GET
Fastify().route({ method: 'POST', url: '/chat/:room', ...chat })
// @ts-expect-error -- hooks are added where the route is mounted
defineWebsocketRoute({ websocketHandler: {}, onRequest: async () => {} })
// @ts-expect-error -- a hook is a function
Fastify().get('/chat/:room', { ...chat, onRequest: 'auth' })
// @ts-expect-error -- no such option
Fastify().get('/chat/:room', { ...chat, websocketOptions: { heartbeat: 1 } })
// @ts-expect-error -- options are checked here too
define({ schema: {}, websocketOptions: { heartbeat: 1 }, websocketHandler: {} })
// @ts-expect-error -- a misspelt callback
define({ schema: {}, websocketHandler: { onMessage () {} } })
// @ts-expect-error -- nothing handles `say`
define({ schema: chatSchema, websocketHandler: { on: { event: {} } } })

// The contract, from the route and from the bare schema.
interface Expected {
  readonly Params: { room: string }
  readonly Querystring: { since: number }
  readonly Receive: { event: 'say', text: string }
  readonly Send: { event: 'said', text: string }
  readonly Info: { said: string }
}
type FromRoute = ContractOf<typeof chat>
type FromSchema = SchemaContract<TypeBoxTypeProvider, typeof chatSchema>
same<{ [K in keyof FromRoute]: FromRoute[K] }, { [K in keyof Expected]: Expected[K] }>(true)
same<{ [K in keyof FromSchema]: FromSchema[K] }, { [K in keyof Expected]: Expected[K] }>(true)
same<ContractOf<{ schema: object }>, never>(true)

export const raw = defineWebsocketRoute({
  schema: {},
  websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
})
same<ContractOf<typeof raw>['Receive'], RawMessage>(true)
same<ContractOf<typeof raw>['Send'], RawSend>(true)

// A schema that transforms has two sides: the handler's and the client's.
export const zodRoute = withTypeProvider<ZodTypeProvider>().defineWebsocketRoute({
  schema: {
    querystring: z.object({ page: z.coerce.number<string>() }),
    websocket: {
      receive: z.object({ a: z.string().transform(Number) }),
      send: z.object({
        at: z.codec(z.iso.datetime(), z.date(), {
          decode: (text) => new Date(text),
          encode: (date) => date.toISOString()
        })
      })
    }
  },
  websocketHandler: {
    init ({ query }) { expectType<number>()(query.page) },
    handleIn (message, _state, ws) {
      expectType<{ a: number }>()(message)
      // @ts-expect-error -- the handler passes the Date, not its string
      if (message.a === 0) return ws.push({ at: '2026-01-01T00:00:00Z' })
      return ws.push({ at: new Date(message.a) })
    }
  }
})
type ZodContract = ContractOf<typeof zodRoute>
same<ZodContract['Querystring'], { page: string }>(true)
same<ZodContract['Receive'], { a: string }>(true)
same<ZodContract['Send'], { at: string }>(true)
