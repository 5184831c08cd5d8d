'use strict'

const { createServer } = require('node:http')
const { EventPublisher, eventIterator, os } = require('@orpc/server')
const { RPCHandler } = require('@orpc/server/ws')
const { WebSocketServer } = require('ws')
const { CARD, authenticate, authorize, list, listen, quote, tokens, zod } = require('./app')

/** oRPC with its adapter for `ws`. A room is an event of its `EventPublisher`. */
function start () {
  const { Card, Cards, Count, Order, Quote, Room, Token } = zod
  const rooms = new EventPublisher()
  const procedure = os
    .use(async ({ next }) => next({ context: await authenticate() }))
    .use(({ context, next }) => next({ context: authorize(context.user) }))
  const handler = new RPCHandler({
    quote: procedure.input(Order).output(Quote).handler(({ input }) => quote(input)),
    list: procedure.input(Count).output(Cards).handler(({ input }) => list(input)),
    tokens: procedure.input(Count).output(eventIterator(Token))
      .handler(({ input }) => tokens(input)),
    watch: procedure.input(Room)
      .handler(({ input, signal }) => rooms.subscribe(input.room, { signal })),
    announce: procedure.input(Room).handler(({ input }) => {
      rooms.publish(input.room, Card.parse(CARD))
    })
  })
  const server = createServer()
  new WebSocketServer({ server })
    .on('connection', (socket) => handler.upgrade(socket, { context: {} }))
  return listen(server)
}

module.exports = { start }
