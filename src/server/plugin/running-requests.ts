import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { withTimeout } from '../with-timeout.ts'
import { findSecondaryServers } from './secondary-servers.ts'

/**
 * Counts the HTTP requests that Fastify lets finish when it closes: those of the servers that
 * `app.listen()` has started. It listens to the servers, because a hook would miss a request that
 * is still in an earlier hook.
 */
export class RunningRequests {
  #count = 0
  #onIdle = (): void => {}

  watch (instance: FastifyInstance): void {
    const onRequest = (_request: IncomingMessage, response: ServerResponse): void => {
      // A pipelined response gets its socket later, and never closes if the client leaves before.
      if (response.socket === null) response.once('socket', () => this.#add(response))
      else this.#add(response)
    }
    instance.addHook('onListen', (done) => {
      const servers: Server[] = [instance.server, ...findSecondaryServers(instance)]
      for (const server of servers) server.prependListener('request', onRequest)
      done()
    })
  }

  get isIdle (): boolean { return this.#count === 0 }

  /** Resolves when no request is running, or after `timeoutMs`. Call it once. */
  async finished (timeoutMs: number): Promise<void> {
    if (this.isIdle) return
    const idle = new Promise<void>((resolve) => { this.#onIdle = resolve })
    await withTimeout(Math.max(timeoutMs, 0), idle).catch(() => {})
  }

  #add (response: ServerResponse): void {
    this.#count++
    response.on('close', this.#remove)
  }

  readonly #remove = (): void => {
    if (--this.#count === 0) this.#onIdle()
  }
}
