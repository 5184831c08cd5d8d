import type { FastifyInstance } from 'fastify'
import type { ResolvedOptions } from '../../options/options.ts'

/** The default of the `closeTimeout` of ws. */
const DEFAULT_CLOSE_TIMEOUT_MS = 30_000

/**
 * Closes the sockets of `websocket: true` routes, within the `closeTimeout` of their server. Its
 * default exceeds the grace period of many supervisors, so an idle socket then gets less.
 */
export function closeUnportedSockets (
  { websocketServer }: FastifyInstance, { closeTimeoutMs, shutdownCode }: ResolvedOptions
): void {
  // @types/ws lacks this option.
  const { closeTimeout } = websocketServer.options as { closeTimeout?: number }
  const idleTimeoutMs = closeTimeout === DEFAULT_CLOSE_TIMEOUT_MS ? closeTimeoutMs : closeTimeout
  for (const websocket of websocketServer.clients) {
    // A socket that its route has closed may have a download in the buffers of the network.
    const isIdle = websocket.readyState === websocket.OPEN && websocket.bufferedAmount === 0
    websocket.close(shutdownCode)
    // ws starts no timer of its own for a client that has sent its FIN, and may never read.
    setTimeout(() => websocket.terminate(), isIdle ? idleTimeoutMs : closeTimeout).unref()
  }
}
