import type { Server, ServerResponse } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { findSecondaryServers, ownsServer } from './servers.ts'

/**
 * Counts the HTTP requests that Fastify lets finish when it closes: those of the servers that it
 * closes. It listens to the servers, because a hook would miss a request that is still in an
 * earlier hook.
 */
export class RunningRequests {
  /** One for each server that has not closed. */
  readonly #counters = new Map<Server, { requests: number }>()
  #onChange = (): void => {}

  get isIdle (): boolean {
    return [...this.#counters.values()].every(({ requests }) => requests === 0)
  }

  watch (instance: FastifyInstance): void {
    // The hook does not run for `app.server.listen()`, and an earlier hook can delay it.
    if (ownsServer(instance)) instance.server.once('listening', () => this.#count(instance.server))
    instance.addHook('onListen', (done) => {
      for (const server of [instance.server, ...findSecondaryServers(instance)]) this.#count(server)
      done()
    })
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
    server.prependListener('request', (_request, response) => {
      // A pipelined response gets its socket later, and never closes if the client leaves before.
      if (response.socket === null) response.once('socket', () => add(response))
      else add(response)
    })
    // A response that the app has detached from its socket never closes either.
    server.once('close', () => {
      this.#counters.delete(server)
      this.#onChange()
    })
  }
}
