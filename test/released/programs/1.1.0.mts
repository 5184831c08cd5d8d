// What 1.1.0 adds to 1.0.0.
import Fastify from 'fastify'
import websock, { type WebsockOptions } from 'fastify-websock'

// A route that reloads when another node has lost publications
const options: WebsockOptions = { remoteGaps: true }

const app = Fastify()
await app.register(websock, options)
app.get('/ws', {
  websocketHandler: {
    init (_args, ws) {
      ws.subscribe('prices')
    },
    handleGap: (gap, _state, ws) => ws.push(`Reload the last ${gap.ms} ms`)
  }
})
