import type { FastifyInstance } from 'fastify'
import type { ResolvedOptions } from '../../options/options.ts'

/** The default of the `closeTimeout` of ws. */
const DEFAULT_CLOSE_TIMEOUT_MS = 30_000
const CLIENT_EVENTS = ['message', 'ping', 'pong'] as const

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
    // A download may be in the buffers of the network if its route has closed the socket, or if its
    // client sends anything but the response to the close frame.
    let isIdle = websocket.readyState === websocket.OPEN && websocket.bufferedAmount === 0
    for (const event of CLIENT_EVENTS) websocket.once(event, () => { isIdle = false })
    websocket.close(shutdownCode)
    setTimeout(() => { if (isIdle) websocket.terminate() }, idleTimeoutMs).unref()
    // ws starts no timer of its own for a client that has sent its FIN, and may never read.
    setTimeout(() => websocket.terminate(), closeTimeout).unref()
  }
}
