import createError from '@fastify/error'
import {
  Type, type FastifyPluginAsyncTypebox, type Static, type TypeBoxTypeProvider
} from '@fastify/type-provider-typebox'
import { createProcedure } from 'fastify-websock'
import type { Pool } from 'pg'
import { RoomStore } from './room-store.ts'

const TIMER_CHECK_MS = 250

const Name = Type.String({ pattern: '^[\\w-]{1,32}$' })
const Amount = Type.Integer({ minimum: 1, maximum: 1_000_000_000 })
const Lot = Type.Object({
  version: Type.Integer(),
  price: Type.Integer(),
  bidder: Type.Union([Type.String(), Type.Null()]),
  /** When the lot will be sold. Null after that. */
  dueAt: Type.Union([Type.Integer(), Type.Null()])
})
type LotState = Omit<Static<typeof Lot>, 'version'>

const Sold = createError('SOLD', 'The lot is sold', 409)
const TooLow = createError('LOW', 'Bid more than %d', 409)

const procedure = createProcedure<{ State: { nick: string }, TypeProvider: TypeBoxTypeProvider }>()

interface AuctionOptions {
  db: Pool
  /** How long a lot is open after its first visitor. Default: one minute. */
  openMs?: number
}

/** Sells each lot to its highest bidder. Bidders can be connected to any node. */
export const auction: FastifyPluginAsyncTypebox<AuctionOptions> = async (app, options) => {
  const { db, openMs = 60_000 } = options
  const lots = new RoomStore<LotState>(db, {
    // Reading a lot creates it. In a real app, throw a 404 for unknown lots, and delete old rows.
    create: () => ({ price: 0, bidder: null, dueAt: Date.now() + openMs }),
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

  const watch = procedure.join({
    input: Type.Object({ id: Name }),
    output: Lot,
    message: Lot,
    reloadAfterCrash: true,
    async handler ({ id }, call) {
      // Subscribe before reading, so that no change falls between the two.
      await call.subscribe(`lot ${id}`)
      return lots.read(id)
    }
  })

  const read = procedure.query({
    input: Type.Object({ id: Name }),
    output: Lot,
    handler: ({ id }) => lots.read(id)
  })

  const bid = procedure.mutation({
    input: Type.Object({ id: Name, amount: Amount }),
    output: Lot,
    handler ({ id, amount }, { state }) {
      return lots.update(id, (lot) => placeBid(lot, state.nick, amount))
    }
  })

  app.get('/ws/auction', {
    schema: { querystring: Type.Object({ nick: Name }) },
    websocketHandler: {
      init: ({ query }, ws) => ws.ok({ nick: query.nick }),
      procedures: { watch, read, bid }
    }
  })
}

function placeBid (lot: LotState, bidder: string, amount: number): LotState {
  // A repeated bid succeeds if it is still the highest, and gets a 409 otherwise.
  const isRetry = lot.bidder === bidder && lot.price === amount
  if (isRetry) {
    return lot
  }
  if (lot.dueAt === null) {
    throw new Sold()
  }
  if (amount <= lot.price) {
    throw new TooLow(lot.price)
  }
  return { ...lot, price: amount, bidder }
}
