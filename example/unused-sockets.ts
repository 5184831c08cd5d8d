import type { Socket } from 'node:net'
import type { FastifyInstance } from 'fastify'

const CHECK_INTERVAL_MS = 100

/**
 * Closes the sockets that have not sent a byte when the server stops listening. Browsers open such
 * sockets in advance, and `app.close()` would wait for them without a time limit. Unlike
 * `forceCloseConnections: true`, this lets the requests in flight finish.
 *
 * It needs plain HTTP, and an IP address as `host`: for `localhost`, Fastify may start a second
 * server.
 */
export function closeUnusedSocketsAtShutdown (app: FastifyInstance): void {
  const sockets = new Set<Socket>()
  app.server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  })

  app.addHook('preClose', async () => {
    // The server accepts sockets until the drain has finished, and has no event for that moment.
    const timer = setInterval(() => {
      if (app.server.listening) return
      clearInterval(timer)
      for (const socket of sockets) {
        if (socket.bytesRead === 0) socket.destroy()
      }
    }, CHECK_INTERVAL_MS).unref()
  })
}
