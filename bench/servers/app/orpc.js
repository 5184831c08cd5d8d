'use strict'

const { EventEmitter, on } = require('node:events')
const { createServer } = require('node:http')
const { eventIterator, os } = require('@orpc/server')
const { RPCHandler } = require('@orpc/server/websocket')
const { WebSocketServer } = require('ws')
const { CARD, authenticate, authorize, list, listen, quote, tokens, zod } = require('./app')

/** oRPC with its WebSocket adapter. A room is an event of an `EventEmitter`. */
function start () {
  const { Card, Cards, Count, Order, Quote, Room, Token } = zod
  const rooms = new EventEmitter().setMaxListeners(0)
  const procedure = os
    .use(async ({ next }) => next({ context: await authenticate() }))
    .use(({ context, next }) => next({ context: authorize(context.user) }))
  const handler = new RPCHandler({
    quote: procedure.input(Order).output(Quote).handler(({ input }) => quote(input)),
    list: procedure.input(Count).output(Cards).handler(({ input }) => list(input)),
    tokens: procedure.input(Count).output(eventIterator(Token))
      .handler(({ input }) => tokens(input)),
    watch: procedure.input(Room).handler(async function * ({ input, signal }) {
      for await (const [card] of on(rooms, input.room, { signal })) yield card
    }),
    announce: procedure.input(Room).handler(({ input }) => {
      rooms.emit(input.room, Card.parse(CARD))
    })
  })
  const server = createServer()
  new WebSocketServer({ server })
    .on('connection', (socket) => handler.upgrade(socket, { context: {} }))
  return listen(server)
}

module.exports = { start }
