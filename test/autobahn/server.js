'use strict'

// The echo server that the Autobahn TestSuite tests. As a program, it listens on the port of
// fuzzingclient.json.
const Fastify = require('fastify')
const websock = require('fastify-websock')
const config = require('./fuzzingclient.json')

/** The largest message of the suite has 16 MiB. */
const LIMIT_BYTES = 32 * 1024 * 1024

/** Resolves with the app when it is listening. */
async function startEchoServer (port) {
  const app = Fastify()
  await app.register(websock, {
    // The suite's small messages must be compressed too.
    compress: { threshold: 0 },
    maxMessageBytes: LIMIT_BYTES,
    maxBufferedBytes: LIMIT_BYTES
  })
  app.get('/', {
    websocketHandler: { handleIn: (frame, _state, ws) => ws.push(frame) }
  })
  await app.listen({ host: '127.0.0.1', port })
  return app
}

module.exports = { startEchoServer }

if (require.main === module) void startEchoServer(Number(new URL(config.servers[0].url).port))
