'use strict'

const { createHash } = require('node:crypto')
const { createServer } = require('node:http')
const { plainFrame } = require('../load/frames')
const { sayMessage } = require('../load/messages')
const { readTrigger } = require('./by-hand')

/**
 * A fan-out without a WebSocket library or any error handling. It shows the cost of Node's sockets
 * and the kernel, which every library on Node pays.
 */
async function start () {
  const sockets = new Set()
  const frame = plainFrame('text', Buffer.from(sayMessage(0)))
  const server = createServer()
  server.on('upgrade', (request, socket) => {
    socket.write(
      'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n' +
      `Connection: Upgrade\r\nSec-WebSocket-Accept: ${acceptKey(request)}\r\n\r\n`
    )
    sockets.add(socket)
    socket.on('error', () => {}).on('close', () => sockets.delete(socket)).on('data', (trigger) => {
      const all = Buffer.concat(Array(readTrigger(unmask(trigger))).fill(frame))
      for (const each of sockets) each.write(all)
    })
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', 4096, resolve))
  return server.address().port
}

function acceptKey ({ headers }) {
  return createHash('sha1')
    .update(`${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
    .digest('base64')
}

/** Decodes one complete frame with a payload of less than 126 bytes. */
function unmask (frame) {
  return Buffer.from(frame.subarray(6))
    .map((byte, index) => byte ^ frame[2 + (index & 3)])
    .toString()
}

module.exports = { start }
