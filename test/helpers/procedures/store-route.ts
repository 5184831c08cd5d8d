import { once } from 'node:events'
import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { createProcedure, withTypeProvider } from '../../../src/index.ts'

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()
const procedure =
  createProcedure<{ State: { orders: number }, TypeProvider: TypeBoxTypeProvider }>()

function statusError (statusCode: number, code: string, message: string): Error {
  return Object.assign(new Error(message), { statusCode, code })
}

const strict = { additionalProperties: false }
const Aisle = Type.Object({ aisle: Type.String() }, strict)

const procedures = {
  buy: procedure.mutation({
    input: Type.Object({ item: Type.String({ maxLength: 10 }) }, strict),
    output: Type.Integer(),
    handler ({ item }, { state, setState }) {
      if (item === 'gold') throw statusError(409, 'SOLD_OUT', 'gold is sold out')
      if (item === 'bomb') throw new RangeError('boom')
      const orders = state.orders + 1
      setState({ orders })
      return orders
    }
  }),
  report: procedure.query({
    input: Type.Object({ fails: Type.Optional(Type.Boolean()) }),
    output: Type.Array(Type.String()),
    async handler ({ fails }) {
      if (fails === true) throw new RangeError('no report')
      return ['tea']
    }
  }),
  quit: procedure.query({
    async handler (_input, { ws, signal }) {
      ws?.close()
      if (!signal.aborted) await once(signal, 'abort')
    }
  }),
  watch: procedure.join({
    input: Aisle,
    output: Aisle,
    message: Type.Object({ event: Type.Literal('offer'), item: Type.String() }, strict),
    async handler ({ aisle }, call) {
      await call.subscribe(`aisle:${aisle}`)
      if (aisle === 'staff') throw statusError(403, 'STAFF_ONLY', 'staff only')
      return { aisle }
    }
  })
}

/**
 * A route with procedures beside plain messages. The item `gold` is sold out, `bomb` makes the
 * handler throw, the aisle `staff` is forbidden, and `quit` closes the connection without a reply.
 */
export const storeRoute = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: Type.Object({ event: Type.Literal('evict'), aisle: Type.String() }),
      send: Type.Object({ event: Type.Literal('closing'), minutes: Type.Integer() }, strict)
    }
  },
  websocketHandler: {
    init: (_args, ws) => ws.ok({ orders: 0 }),
    procedures,
    on: {
      event: {
        evict ({ aisle }, _state, ws) {
          ws.unsubscribe(`aisle:${aisle}`)
        }
      }
    }
  }
})
