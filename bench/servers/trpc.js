'use strict'

const { createServer } = require('node:http')
const { initTRPC } = require('@trpc/server')
const { applyWSSHandler } = require('@trpc/server/adapters/ws')
const { WebSocketServer } = require('ws')
const { Order, Receipt, Say, StreamInput, buy, generateMessages } = require('./request')

/** tRPC with its WebSocket adapter, without middleware or a data transformer. */
async function start () {
  const trpc = initTRPC.create({ isDev: false })
  const router = trpc.router({
    buy: trpc.procedure.input(Order).output(Receipt).mutation(({ input }) => buy(input)),
    read: trpc.procedure.input(StreamInput)
      .subscription(({ input }) => generateMessages(input, (message) => Say.parse(message)))
  })
  const server = createServer()
  applyWSSHandler({ wss: new WebSocketServer({ server }), router })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', 4096, resolve))
  return server.address().port
}

module.exports = { start }
