import type { IncomingMessage, Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { isWebsocketUpgrade } from './handshake.ts'
import type { WaitingSockets } from './waiting-sockets.ts'

type UpgradeListener = (request: IncomingMessage, socket: Duplex, head: Buffer) => void
type Emit = (this: Server, event: string, ...args: unknown[]) => boolean

/** Node emits 'upgrade' only when there is a listener for it. */
const placeholder = (): void => {}

/**
 * Lets this plugin share a server with other 'upgrade' listeners, such as proxies, socket.io or ws
 * servers. It patches the server in two ways:
 *
 * - `emit` is wrapped, because an event listener cannot stop other listeners from also handling an
 *   upgrade. The wrapper intercepts each upgrade before any listener sees it.
 * - `shouldUpgradeCallback` (Node 22.21 and later) is wrapped so that, without other listeners, a
 *   request that offers another protocol remains an ordinary HTTP request.
 */
export class OtherListeners {
  readonly #server: Server
  readonly #waiting: WaitingSockets
  readonly #emit: Emit

  /** `receive` is called for each upgrade, instead of the server's listeners. */
  constructor (server: Server, waiting: WaitingSockets, receive: UpgradeListener) {
    this.#server = server
    this.#waiting = waiting
    const emit = this.#emit = server.emit as Emit
    server.emit = function (this: Server, event: string, ...args: unknown[]) {
      if (event !== 'upgrade') return emit.call(this, event, ...args)
      receive(...args as Parameters<UpgradeListener>)
      return true
    }
    server.on('upgrade', placeholder)
    this.#keepOtherProtocolsInHttp()
  }

  /** True if the server has an 'upgrade' listener besides this plugin's placeholder. */
  get present (): boolean {
    return this.#server.listenerCount('upgrade') > 1
  }

  /**
   * Emits an upgrade to the other listeners. If none of them responds within `upgradeTimeoutMs`,
   * the socket is destroyed.
   */
  handOver (request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const written = bytesWritten(socket)
    this.#waiting.add(socket, () => {
      // A generic stream has no `bytesWritten`. It may have been answered, so it is left open.
      if (written !== undefined && bytesWritten(socket) === written) socket.destroy()
    })
    // Hide the placeholder: @fastify/http-proxy responds with 404 only if it is the sole listener.
    this.#server.off('upgrade', placeholder)
    try {
      this.#emit.call(this.#server, 'upgrade', request, socket, head)
    } finally {
      this.#server.on('upgrade', placeholder)
    }
  }

  #keepOtherProtocolsInHttp (): void {
    const server = this.#server as Server & {
      shouldUpgradeCallback?: (request: IncomingMessage) => boolean
    }
    const shouldUpgrade = server.shouldUpgradeCallback
    if (shouldUpgrade === undefined) return
    server.shouldUpgradeCallback = (request) =>
      shouldUpgrade.call(server, request) && (this.present || isWebsocketUpgrade(request))
  }
}

function bytesWritten (socket: Duplex): number | undefined {
  return (socket as { bytesWritten?: number }).bytesWritten
}
