'use strict'

const { createServer } = require('node:http')
const { WebSocketServer } = require('ws')
const { CARD, list, listen, quote, tokens } = require('./app')

/** The sockets of each room. */
const rooms = new Map()

const HANDLERS = {
  quote,
  list,

  async tokens (input, socket, ref) {
    for await (const token of tokens(input)) {
      socket.send(JSON.stringify({ $to: ref, $message: token }))
    }
  },

  watch ({ room }, socket) {
    rooms.set(room, (rooms.get(room) ?? new Set()).add(socket))
  },

  leave ({ room }, socket) {
    const members = rooms.get(room)
    if (members?.delete(socket) && members.size === 0) rooms.delete(room)
  },

  announce ({ room }) {
    const data = Buffer.from(JSON.stringify({ $topic: room, $message: CARD }))
    for (const socket of rooms.get(room) ?? []) socket.send(data, { binary: false })
  }
}

/** The floor: `JSON.parse`, the handler and `JSON.stringify`, without middleware or validation. */
function start () {
  const server = createServer()
  new WebSocketServer({ server }).on('connection', (socket) => {
    socket.on('message', async (data) => {
      const { $call, ref, input } = JSON.parse(data)
      const result = await HANDLERS[$call](input, socket, ref)
      if (ref !== undefined) socket.send(JSON.stringify({ $reply: ref, result }))
    })
  })
  return listen(server)
}

module.exports = { start }
