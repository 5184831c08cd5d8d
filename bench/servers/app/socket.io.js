'use strict'

const { createServer } = require('node:http')
const { Server } = require('socket.io')
const { CARD, authenticate, authorize, list, listen, quote, tokens, zod } = require('./app')

/** socket.io with acknowledgements and rooms. Its listeners call the middlewares and zod. */
function start () {
  const { Card, Cards, Count, Order, Quote, Room, Token } = zod
  const server = createServer()
  // The load generator answers no pings.
  const options = { transports: ['websocket'], pingInterval: 600_000, serveClient: false }
  const io = new Server(server, options)
  io.on('connection', (socket) => {
    handle(socket, 'quote', Order, async (order) => Quote.parse(await quote(order)))
    handle(socket, 'list', Count, async (input) => Cards.parse(await list(input)))
    handle(socket, 'tokens', Count, async (input) => {
      for await (const token of tokens(input)) socket.emit('token', Token.parse(token))
    })
    handle(socket, 'watch', Room, ({ room }) => socket.join(room))
    handle(socket, 'announce', Room, ({ room }) => { io.to(room).emit('card', Card.parse(CARD)) })
    socket.on('leave', (room) => socket.leave(room))
  })
  return listen(server)
}

function handle (socket, event, Input, handler) {
  socket.on(event, async (input, acknowledge) => {
    const { user } = await authenticate()
    authorize(user)
    acknowledge(await handler(Input.parse(input)))
  })
}

module.exports = { start }
