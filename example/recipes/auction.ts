import { Type, type FastifyPluginAsyncTypebox, type Static } from '@fastify/type-provider-typebox'
import type { Pool } from 'pg'
import { RoomStore } from './room-store.ts'

const TIMER_CHECK_MS = 250

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Amount = Type.Integer({ minimum: 1, maximum: 1_000_000_000 })
const Lot = Type.Object({
  event: Type.Literal('lot'),
  version: Type.Integer(),
  price: Type.Integer(),
  bidder: Type.Union([Name, Type.Null()]),
  /** When the lot will be sold. Null after that. */
  dueAt: Type.Union([Type.Integer(), Type.Null()])
})
type LotState = Omit<Static<typeof Lot>, 'version'>

interface AuctionOptions {
  db: Pool
  /** How long a lot is open after its first visitor. Default: one minute. */
  openMs?: number
}

/** Sells each lot to its highest bidder. Bidders can be connected to any node. */
export const auction: FastifyPluginAsyncTypebox<AuctionOptions> = async (app, options) => {
  const { db, openMs = 60_000 } = options
  const lots = new RoomStore<LotState>(db, {
    create: () => ({ event: 'lot', price: 0, bidder: null, dueAt: Date.now() + openMs }),
    onTimer: (lot) => ({ ...lot, dueAt: null }),
    onSaved: (id, lot) => app.websock.broadcast(`lot ${id}`, lot)
  })

  let isChecking = false
  const timer = setInterval(() => {
    if (isChecking) {
      return
    }
    isChecking = true
    lots.fireTimers()
      .catch((error: unknown) => app.log.error(error))
      .finally(() => { isChecking = false })
  }, TIMER_CHECK_MS).unref()
  app.addHook('preClose', async () => clearInterval(timer))

  app.get('/ws/auction', {
    schema: {
      querystring: Type.Object({ nick: Name }),
      websocket: {
        receive: Type.Union([
          Type.Object({ event: Type.Literal('watch'), id: Name }),
          Type.Object({ event: Type.Literal('read'), id: Name }),
          Type.Object({ event: Type.Literal('bid'), id: Name, amount: Amount })
        ]),
        send: Lot,
        joins: { watch: Lot },
        replies: { read: Lot, bid: Lot }
      }
    },
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ nick: query.nick }),
      on: {
        event: {
          async watch ({ id }, _state, ws) {
            // Subscribe before reading, so that no change falls between the two.
            ws.subscribe(`lot ${id}`)
            await ws.subscriptionReady(`lot ${id}`)
            return ws.reply(await lots.read(id))
          },
          read: async ({ id }, _state, ws) => ws.reply(await lots.read(id)),
          async bid ({ id, amount }, { nick }, ws) {
            return ws.reply(await lots.update(id, (lot) => placeBid(lot, nick, amount)))
          }
        }
      },
      // Broadcasts may have been lost in a broker outage. The client reconnects and joins again.
      handleGap: (_gap, _state, ws) => ws.stop('restart')
    }
  })
}

function placeBid (lot: LotState, bidder: string, amount: number): LotState {
  const isRetry = lot.bidder === bidder && lot.price === amount
  if (isRetry) {
    return lot
  }
  if (lot.dueAt === null) {
    throw Object.assign(new Error('The lot is sold'), { statusCode: 409, code: 'SOLD' })
  }
  if (amount <= lot.price) {
    throw Object.assign(new Error(`Bid more than ${lot.price}`), { statusCode: 409, code: 'LOW' })
  }
  return { ...lot, price: amount, bidder }
}
