import Fastify from 'fastify'
import websock, { type CallbacksOf } from 'fastify-websock'
import { Type } from 'typebox'
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'

const app = Fastify().withTypeProvider<TypeBoxTypeProvider>()
await app.register(websock)

const schema = {
  websocket: {
    receive: Type.Object({ event: Type.Literal('buy'), item: Type.String() }),
    replies: { buy: Type.Object({ order: Type.Integer() }) }
  }
}
type Callbacks = CallbacksOf<TypeBoxTypeProvider, typeof schema, { count: number }>

// reply with a wrong field
app.get('/', {
  schema,
  websocketHandler: {
    on: {
      event: {
        async buy ({ item }, _state, ws) {
          return ws.reply({ order: item })
        }
      }
    }
  }
})
/* 7:29 Type 'string' is not assignable to type 'number'. */

// reply without its value
app.get('/', {
  schema,
  websocketHandler: {
    on: {
      event: {
        async buy (_message, _state, ws) {
          return ws.reply()
        }
      }
    }
  }
})
/* 7:21 Expected 1-2 arguments, but got 0. */

// missing reply
app.get('/', {
  schema,
  websocketHandler: {
    init: (_args, ws) => ws.ok({ count: 0 }),
    on: {
      event: {
        async buy (_message, _state, ws) {
          ws.reply({ order: 1 })
        }
      }
    }
  }
})
/* 7:15 Type 'void' is not assignable to type 'Stop<any> | Replied<any>'. */

// value instead of a reply
app.get('/', {
  schema,
  websocketHandler: {
    on: {
      event: {
        buy: () => ({ order: 1 })
      }
    }
  }
})
/* 6:20 Type '{ order: number; }' is not assignable to type 'MustReturnWsReply<any>'. */

// missing reply in another file
export const buy: Callbacks['buy'] = () => {}
/* 1:14 Type 'void' is not assignable to type 'MustReturnWsReply<NoInfer<{ count: number; }>>'. */
