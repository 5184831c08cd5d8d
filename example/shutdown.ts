import type { ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FastifyInstance } from 'fastify'

/** How long running HTTP requests may take once the server has stopped listening. */
const REQUESTS_TIMEOUT_MS = 10_000

/**
 * Returns a function that shuts the app down. Unlike production/src/server.ts, it waits for no load
 * balancer, and does not end the process. Call this before the app listens.
 */
export function createShutdown (app: FastifyInstance): () => Promise<void> {
  let isShuttingDown = false
  const running = new Set<ServerResponse>()
  // Upgrades do not emit this event.
  app.server.prependListener('request', (_request, response) => {
    running.add(response)
    response.once('close', () => running.delete(response))
    if (isShuttingDown) response.setHeader('connection', 'close')
  })

  return async () => {
    isShuttingDown = true
    // HTTP is still served, whereas `app.close()` would respond with 503.
    await app.websock.drain()
    app.server.close()
    await waitForRequests(running)
    // Browsers open sockets in advance, and `app.close()` would wait for them without a time limit.
    app.server.closeAllConnections()
    await app.close()
  }
}

async function waitForRequests (running: ReadonlySet<ServerResponse>): Promise<void> {
  const deadline = performance.now() + REQUESTS_TIMEOUT_MS
  // It waits at least once, because a socket that was just accepted has not sent its request yet.
  do {
    await sleep(100)
  } while (running.size > 0 && performance.now() < deadline)
}
