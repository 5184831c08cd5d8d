import type { IncomingMessage, Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { isWebsocketUpgrade } from './handshake.ts'
import { wrapServerMethod, type ServerMethod } from './server-methods.ts'

/** An app that handles upgrades. */
export interface UpgradeReceiver {
  readonly isClosing: boolean
  /** Returns true if the request matches one of the app's WebSocket routes. */
  isRouted (request: IncomingMessage): boolean
  /** Called for an upgrade, instead of the server's listeners. */
  receive (request: IncomingMessage, socket: Duplex, head: Buffer): void
}

/** Node emits 'upgrade' only when there is a listener for it. */
const placeholder = (): void => {}

const sharedServers = new WeakMap<Server, SharedServer>()

/**
 * Lets an app share an HTTP server with other 'upgrade' listeners, such as proxies, socket.io or ws
 * servers, and with the app that replaces it in a restart. While the server has an app, it is
 * patched in two ways:
 *
 * - `emit` is wrapped, because an event listener cannot stop other listeners from also handling an
 *   upgrade. The wrapper intercepts each upgrade before any listener sees it.
 * - `shouldUpgradeCallback` is wrapped so that, without other listeners, a request that offers
 *   another protocol remains an ordinary HTTP request.
 */
export class SharedServer {
  readonly #server: Server
  /** The newest comes first. */
  #apps: readonly UpgradeReceiver[] = []
  /** The server's `emit` below the wrapper. */
  #emit: ServerMethod = () => false
  #unpatch = (): void => {}

  private constructor (server: Server) {
    this.#server = server
  }

  /** Returns the same object for each call with the same server. */
  static of (server: Server): SharedServer {
    return sharedServers.getOrInsertComputed(server, () => new SharedServer(server))
  }

  get hasApps (): boolean { return this.#apps.length > 0 }

  /** True if one of the apps has not begun to close. */
  get hasOpenApp (): boolean { return this.#apps.some(({ isClosing }) => !isClosing) }

  /** True if the server has an 'upgrade' listener besides this plugin's placeholder. */
  get hasOtherListeners (): boolean { return this.#server.listenerCount('upgrade') > 1 }

  has (app: UpgradeReceiver): boolean { return this.#apps.includes(app) }

  add (app: UpgradeReceiver): void {
    if (!this.hasApps) this.#patch()
    this.#apps = [app, ...this.#apps]
  }

  remove (app: UpgradeReceiver): void {
    if (!this.has(app)) return
    this.#apps = this.#apps.filter((other) => other !== app)
    if (!this.hasApps) this.#unpatch()
  }

  emitToOtherListeners (request: IncomingMessage, socket: Duplex, head: Buffer): void {
    // Hide the placeholder: @fastify/http-proxy responds with 404 only if it is the sole listener.
    this.#server.off('upgrade', placeholder)
    try {
      this.#emit('upgrade', request, socket, head)
    } finally {
      if (this.hasApps) this.#server.on('upgrade', placeholder)
    }
  }

  #patch (): void {
    const server = this.#server
    const restoreEmit = wrapServerMethod(server, 'emit', (emit) => {
      this.#emit = emit
      return (event, ...args) => {
        if (event !== 'upgrade') return emit(event, ...args)
        const [request, socket, head] = args as Parameters<UpgradeReceiver['receive']>
        this.#chooseApp(request)?.receive(request, socket, head)
        return true
      }
    })
    const restoreCallback = wrapServerMethod(server, 'shouldUpgradeCallback', (shouldUpgrade) =>
      (request) => shouldUpgrade(request) &&
        (this.hasOtherListeners || isWebsocketUpgrade(request as IncomingMessage)))
    server.on('upgrade', placeholder)
    this.#unpatch = () => {
      restoreEmit()
      restoreCallback()
      server.off('upgrade', placeholder)
    }
  }

  /** Prefers an app that is not closing, then one that has the route, and then the newest. */
  #chooseApp (request: IncomingMessage): UpgradeReceiver | undefined {
    if (this.#apps.length === 1) return this.#apps[0]
    const open = this.#apps.filter(({ isClosing }) => !isClosing)
    return open.find((app) => app.isRouted(request)) ?? open[0] ?? this.#apps[0]
  }
}
