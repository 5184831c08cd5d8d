'use strict'

const { EventEmitter, on } = require('node:events')
const { createServer } = require('node:http')
const { initTRPC } = require('@trpc/server')
const { applyWSSHandler } = require('@trpc/server/adapters/ws')
const { WebSocketServer } = require('ws')
const { CARD, authenticate, authorize, list, listen, quote, tokens, zod } = require('./app')

/** tRPC with its WebSocket adapter. A room is an event that subscriptions listen to. */
function start ({ hasSuperjson = false }) {
  const { Card, Cards, Count, Order, Quote, Room, Token } = zod
  const rooms = new EventEmitter().setMaxListeners(0)
  const transformer = hasSuperjson ? { transformer: require('superjson').default } : {}
  const trpc = initTRPC.create({ isDev: false, ...transformer })
  const procedure = trpc.procedure
    .use(async ({ next }) => next({ ctx: await authenticate() }))
    .use(({ ctx, next }) => next({ ctx: authorize(ctx.user) }))
  const router = trpc.router({
    quote: procedure.input(Order).output(Quote).query(({ input }) => quote(input)),
    list: procedure.input(Count).output(Cards).query(({ input }) => list(input)),
    tokens: procedure.input(Count).subscription(async function * ({ input }) {
      for await (const token of tokens(input)) yield Token.parse(token)
    }),
    watch: procedure.input(Room).subscription(async function * ({ input, signal }) {
      for await (const [card] of on(rooms, input.room, { signal })) yield card
    }),
    announce: procedure.input(Room).mutation(({ input }) => {
      rooms.emit(input.room, Card.parse(CARD))
    })
  })
  const server = createServer()
  applyWSSHandler({ wss: new WebSocketServer({ server }), router })
  return listen(server)
}

module.exports = { start }
