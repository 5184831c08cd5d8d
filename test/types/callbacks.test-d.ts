// The callbacks of `on` can be declared apart from their route, as in other files.
import Fastify from 'fastify'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import { z } from 'zod'
import { withTypeProvider, type CallbacksOf, type WebsocketContext } from '../../src/index.ts'
import { expectType } from './expect.ts'

const schema = {
  websocket: {
    receive: Type.Union([
      Type.Object({ event: Type.Literal('buy'), item: Type.String() }),
      Type.Object({ event: Type.Literal('cancel') })
    ]),
    send: Type.Object({ event: Type.Literal('sold') })
  }
}
interface State { count: number }
const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

type Callbacks = CallbacksOf<TypeBoxTypeProvider, typeof schema, State>
const buy: Callbacks['buy'] = async ({ item }, { count }, ws) => {
  expectType<string>()(item)
  return ws.push({ event: 'sold' }, { count: count + 1 })
}
const cancel: Callbacks['cancel'] = (_message, _state, ws) => ws.ok({ count: 0 })
// @ts-expect-error -- a state of another type
export const resets: Callbacks['cancel'] = (_message, _state, ws) => ws.ok({ count: '0' })

app.get('/inline', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    mapError: (error) => error instanceof RangeError ? new Error('mapped') : undefined,
    on: { event: { buy, cancel } }
  }
})

app.get('/defined', defineWebsocketRoute({
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: { event: { buy, cancel: (_message, state) => expectType<State>()(state) } }
  }
}))

// One callback with handwritten types serves several kinds.
type Ws = WebsocketContext<{ event: 'sold' }, unknown, State>
const count = (_message: unknown, state: State, ws: Ws) => ws.ok({ count: state.count + 1 })
app.get('/handwritten', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok<State>({ count: 0 }),
    on: { event: { buy: count, cancel: count } }
  }
})

// With zod, and another discriminator.
const zodSchema = { websocket: { receive: z.object({ type: z.literal('reset') }) } }
const reset: CallbacksOf<ZodTypeProvider, typeof zodSchema, State, 'type'>['reset'] =
  (_message, _state, ws) => ws.ok({ count: 0 })
Fastify().withTypeProvider<ZodTypeProvider>().get('/zod', {
  schema: zodSchema,
  websocketHandler: { init: async (_args, ws) => ws.ok({ count: 1 }), on: { type: { reset } } }
})
