// The echo server that the Autobahn TestSuite tests. As a program, it listens on the port of
// fuzzingclient.json.
import Fastify from 'fastify'
import websock from 'fastify-websock'
import config from './fuzzingclient.json' with { type: 'json' }

/** The largest message of the suite has 16 MiB. */
const LIMIT_BYTES = 32 * 1024 * 1024

/** Resolves with the app when it is listening. */
export async function startEchoServer (port) {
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

if (import.meta.main) void startEchoServer(Number(new URL(config.servers[0].url).port))
