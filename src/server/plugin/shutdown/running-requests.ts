import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import type { FastifyInstance } from 'fastify'
import type { UpgradeGate } from '../../upgrade/upgrade-gate.ts'
import { findSecondaryServers, ownsServer } from '../workarounds/servers.ts'

/**
 * Counts the HTTP requests that Fastify lets finish when it closes: those of the servers that it
 * closes. It listens to the servers, because a hook would miss a request that is still in an
 * earlier hook. The request of a `websocket: true` route runs until its socket has closed.
 */
export class RunningRequests {
  /** One for each server that has not closed. */
  readonly #counters = new Map<Server, { requests: number }>()
  #websockets = 0
  readonly #gate: UpgradeGate
  /** Each removes a listener from a server. */
  readonly #removers: Array<() => void> = []
  #onChange = (): void => {}

  constructor (gate: UpgradeGate) {
    this.#gate = gate
  }

  get isIdle (): boolean {
    return this.#websockets === 0 && this.#counters.values().every(({ requests }) => requests === 0)
  }

  /** True if Fastify is going to close this server, and it has not closed yet. */
  watches (server: Server): boolean { return this.#counters.has(server) }

  watch (instance: FastifyInstance): void {
    // The hook does not run for `app.server.listen()`, and an earlier hook can delay it.
    if (ownsServer(instance)) instance.server.once('listening', () => this.#count(instance.server))
    instance.addHook('onReady', async () => this.#countWebsockets(instance))
    instance.addHook('onListen', (done) => {
      for (const server of [instance.server, ...findSecondaryServers(instance)]) this.#count(server)
      done()
    })
  }

  /** Removes the listeners from the servers, which may outlive the app. */
  unwatch (): void {
    for (const remove of this.#removers) remove()
  }

  /** Resolves when no request is running, or after `timeoutMs`. Call it once. */
  async finished (timeoutMs: number): Promise<void> {
    if (this.isIdle) return
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, Math.max(timeoutMs, 0))
      this.#onChange = () => { if (this.isIdle) resolve() }
    })
    clearTimeout(timer)
  }

  #countWebsockets ({ server, websocketServer }: FastifyInstance): void {
    websocketServer.on('connection', (websocket, request) => {
      // The stream of `injectWS` belongs to no server, and may never close.
      if (!this.watches(server) || !(this.#gate.find(request)?.socket instanceof Socket)) return
      this.#websockets++
      websocket.once('close', () => {
        this.#websockets--
        this.#onChange()
      })
    })
  }

  #count (server: Server): void {
    if (this.#counters.has(server)) return
    const counter = { requests: 0 }
    const onClose = (): void => {
      counter.requests--
      this.#onChange()
    }
    const add = (response: ServerResponse): void => {
      counter.requests++
      response.on('close', onClose)
    }
    this.#counters.set(server, counter)
    const onRequest = (_request: IncomingMessage, response: ServerResponse): void => {
      // After a restart on the same server, new requests belong to the next app.
      if (this.#gate.isReplaced) return
      // A pipelined response gets its socket later, and never closes if the client leaves before.
      if (response.socket === null) response.once('socket', () => add(response))
      else add(response)
    }
    // A response that the app has detached from its socket never closes either.
    const onServerClose = (): void => {
      this.#counters.delete(server)
      this.#onChange()
    }
    server.prependListener('request', onRequest).once('close', onServerClose)
    this.#removers.push(() => server.off('request', onRequest).off('close', onServerClose))
  }
}
