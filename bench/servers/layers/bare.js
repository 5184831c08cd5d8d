'use strict'

const http = require('node:http')
const net = require('node:net')
const {
  buildFrame, FIRST_BYTES, writeHeader
} = require('../../../src/server/protocol/frame-header.ts')
const { FrameParser } = require('../../../src/server/protocol/frame-parser.ts')
const { listen } = require('../app/app')
const { JOINED, Responder } = require('./respond')

/*
 * The layers below the plugin. They rely on what the load sends: short, whole frames, and no
 * request before the previous reply. So they need no limits, no queue and no backpressure.
 */

const SWITCHING_PROTOCOLS = 'HTTP/1.1 101 Switching Protocols\r\n\r\n'
const HEADER_BYTES = 2
const MASK_BYTES = 4
const REF = `${1e14}`
const REPLIES = {
  quote: { $reply: REF, result: { item: 'a pot of green tea', total: 12 } },
  navigate: { $reply: REF, ...JOINED }
}

/** All replies are written from here. On loopback, a short write has ended when it returns. */
const output = Buffer.allocUnsafeSlow(256)
/** Views of the start of `output`, by length. */
const views = []

/** Each returns the listener for the data of one socket. */
const READERS = {
  constant (socket, scenario) {
    const reply = buildFrame(FIRST_BYTES.text, JSON.stringify(REPLIES[scenario]))
    return () => socket.write(reply)
  },

  unchecked (socket) {
    const receiveText = buildReceiver(socket)
    return (chunk) => {
      for (let at = 0; at < chunk.length;) {
        const maskAt = at + HEADER_BYTES + (chunk[at + 1] === 0xfe ? 2 : 0)
        const length = chunk[at + 1] === 0xfe ? chunk.readUInt16BE(at + 2) : chunk[at + 1] & 0x7f
        const start = maskAt + MASK_BYTES
        for (let index = 0; index < length; index++) {
          chunk[start + index] ^= chunk[maskAt + (index & 3)]
        }
        at = start + length
        receiveText(chunk.toString('utf8', start, at))
      }
    }
  },

  parser (socket) {
    const parser = new FrameParser({
      limits: { maxMessageBytes: 1024 },
      inflates: false,
      metered: false,
      mustYield: () => false,
      receiveText: buildReceiver(socket),
      fail: () => socket.destroy()
    })
    return (chunk) => parser.push(chunk)
  }
}

/** `reader` is a key of READERS. With `isHttp`, the sockets come from an HTTP upgrade. */
function start ({ reader, isHttp = false, scenario }) {
  const accept = (socket) => {
    socket.write(SWITCHING_PROTOCOLS)
    socket.on('data', READERS[reader](socket, scenario))
  }
  const server = isHttp
    ? http.createServer().on('upgrade', (_request, socket) => accept(socket))
    : net.createServer({ noDelay: true }, (socket) => socket.once('data', () => accept(socket)))
  // The load generator closes its connections with a reset.
  server.on('connection', (socket) => socket.on('error', () => {}))
  return listen(server)
}

function buildReceiver (socket) {
  const responder = new Responder()
  const send = (reply) => {
    const text = JSON.stringify(reply)
    const payloadAt = writeHeader(output, 0, FIRST_BYTES.text, text.length)
    const end = payloadAt + output.write(text, payloadAt)
    socket.write(views[end] ??= output.subarray(0, end))
  }
  return (text) => { responder.respond(JSON.parse(text))?.then(send) }
}

module.exports = { start }
