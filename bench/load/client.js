'use strict'

const net = require('node:net')
const { maskedFrame } = require('./frames')
const { buildJoin } = require('./messages')

const KEY = 'dGhlIHNhbXBsZSBub25jZQ=='
/** The reason passed to `onEnd` when the server has sent its FIN. */
const ENDED = 'the server closed the connection'
const CONNECTIONS_PER_ADDRESS = 10_000

// All sockets share one buffer, because each read is processed before the next.
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024)

/** A raw TCP client. It calls `onBytes(buffer, length)` for data and `onEnd(reason)` on close. */
class Client {
  onBytes = undefined
  onEnd = undefined
  early = ''
  #socket

  constructor (port, number = 0) {
    const options = {
      host: '127.0.0.1',
      port,
      noDelay: true,
      onread: { buffer: readBuffer, callback: (length) => this.#read(length) }
    }
    // Use further loopback addresses, so that ephemeral ports do not run out.
    if (number >= CONNECTIONS_PER_ADDRESS) {
      options.localAddress = `127.0.0.${1 + Math.floor(number / CONNECTIONS_PER_ADDRESS)}`
    }
    this.#socket = net.connect(options)
    this.#socket.on('error', (error) => this.#end(error.message))
    this.#socket.on('end', () => this.#end(ENDED))
  }

  /** Returns false if the socket has had to buffer the bytes. */
  write (bytes) {
    return this.#socket.write(bytes)
  }

  destroy () {
    this.onEnd = undefined
    this.#socket.resetAndDestroy()
  }

  /** Closes with a FIN, whereas `destroy` sends a reset. */
  end () {
    this.onEnd = undefined
    this.#socket.destroy()
  }

  #read (length) {
    this.onBytes(readBuffer, length)
    return true
  }

  #end (reason) {
    this.onEnd?.(reason)
  }
}

function upgradeRequest (path, compresses) {
  return Buffer.from(
    `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n` +
      (compresses ? 'Sec-WebSocket-Extensions: permessage-deflate\r\n' : '') +
      `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${KEY}\r\n\r\n`
  )
}

/**
 * Resolves with a client after the 101 response, and after socket.io's handshake or a join if the
 * target needs one. With `joins` it joins room 0, and `credentials` is the payload of
 * socket.io's CONNECT packet. `client.early` has the bytes that have arrived since the 101.
 */
function openClient (
  { port, path, socketIo = false, joins = false, compresses = false, credentials }, number
) {
  return new Promise((resolve, reject) => {
    const client = new Client(port, number)
    let text = ''
    let isHandshakeSent = false
    client.onEnd = (reason) =>
      reject(new Error(`${reason}, after ${JSON.stringify(text.slice(0, 200))}`))
    client.onBytes = (buffer, length) => {
      text += buffer.latin1Slice(0, length)
      const end = text.indexOf('\r\n\r\n')
      if (end < 0) return
      if (!text.startsWith('HTTP/1.1 101 ')) return client.onEnd('the upgrade was rejected')
      if (compresses && !text.includes('permessage-deflate')) {
        return client.onEnd('compression was declined')
      }
      if (socketIo && !isHandshakeSent && text.indexOf('0{', end) > 0) {
        isHandshakeSent = true
        client.write(maskedFrame('text', Buffer.from(`40${JSON.stringify(credentials) ?? ''}`)))
      }
      if (socketIo && text.indexOf('40{', end) < 0) return
      if (joins && !isHandshakeSent) {
        isHandshakeSent = true
        client.write(buildJoin(0))
      }
      if (joins && !text.endsWith('"result":null}')) return
      client.early = text.slice(end + 4)
      resolve(client)
    }
    client.write(upgradeRequest(path, compresses))
  })
}

/** Resolves with a connection for HTTP requests. Writes are buffered until it is established. */
async function openHttpClient ({ port }, number) {
  return new Client(port, number)
}

module.exports = { ENDED, openClient, openHttpClient }
