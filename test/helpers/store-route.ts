import { Type, type TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import { withTypeProvider } from '../../src/index.ts'

const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()

function statusError (statusCode: number, code: string, message: string): Error {
  return Object.assign(new Error(message), { statusCode, code })
}

const strict = { additionalProperties: false }

/**
 * A route with requests and a join, for the tests of metrics, AsyncAPI and the test kit. The item
 * `gold` is sold out, `bomb` makes the handler throw, and the aisle `staff` is forbidden.
 */
export const storeRoute = defineWebsocketRoute({
  schema: {
    websocket: {
      receive: Type.Union([
        Type.Object({ event: Type.Literal('buy'), item: Type.String({ maxLength: 10 }) }, strict),
        Type.Object({ event: Type.Literal('report'), fails: Type.Optional(Type.Boolean()) }),
        Type.Object({ event: Type.Literal('quit') }),
        Type.Object({ event: Type.Literal('watch'), aisle: Type.String() }, strict),
        Type.Object({ event: Type.Literal('evict'), aisle: Type.String() })
      ]),
      send: Type.Union([
        Type.Object({ event: Type.Literal('offer'), item: Type.String() }, strict),
        Type.Object({ event: Type.Literal('closing'), minutes: Type.Integer() }, strict)
      ]),
      replies: { buy: Type.Integer(), report: Type.Array(Type.String()), quit: Type.Null() },
      joins: { watch: Type.Object({ aisle: Type.String() }) }
    }
  },
  websocketHandler: {
    init: (_args, ws) => ws.ok({ orders: 0 }),
    on: {
      event: {
        buy ({ item }, { orders }, ws) {
          if (item === 'gold') throw statusError(409, 'SOLD_OUT', 'gold is sold out')
          if (item === 'bomb') throw new RangeError('boom')
          return ws.reply(orders + 1, { orders: orders + 1 })
        },
        report: ({ fails }, _state, ws) => ws.replyLater(async () => {
          if (fails === true) throw new RangeError('no report')
          return ['tea']
        }),
        quit: (_message, _state, ws) => ws.stop(),
        watch ({ aisle }, _state, ws) {
          ws.subscribe(`aisle:${aisle}`)
          if (aisle === 'staff') throw statusError(403, 'STAFF_ONLY', 'staff only')
          return ws.reply({ aisle })
        },
        evict ({ aisle }, _state, ws) {
          ws.unsubscribe(`aisle:${aisle}`)
        }
      }
    }
  }
})
