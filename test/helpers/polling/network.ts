import { once } from 'node:events'
import { request, type IncomingMessage } from 'node:http'
import { duplexPair } from 'node:stream'
import type { Test } from 'tap'
import type { App } from '../server.ts'
import { TYPE } from './server.ts'

export interface Exchange {
  readonly command: string
  /** Delivers the request to the server, even if the client has aborted it. */
  readonly forward: () => Promise<Response>
}

/**
 * Replaces `fetch` with requests to an app that use no sockets, so that the client and the server
 * can share a frozen clock. It makes `Date.now` follow that clock.
 */
export class Network {
  /** Decides the response to a request. Without a result, the request is forwarded. */
  intercept: (exchange: Exchange) => Response | Promise<Response> | undefined = () => undefined
  /** The command of each request so far. */
  readonly commands: string[] = []
  /** The number of requests for whose response the client is waiting. */
  pending = 0
  readonly #app: App

  constructor (t: Test, app: App) {
    this.#app = app
    const { fetch } = globalThis
    const { now } = Date
    const origin = now() - performance.now()
    // `t.capture` would record a stack trace for each call.
    globalThis.fetch = (_url, init = {}) => this.#fetch(init)
    Date.now = () => origin + performance.now()
    t.teardown(() => {
      globalThis.fetch = fetch
      Date.now = now
    })
  }

  async #fetch (init: RequestInit): Promise<Response> {
    const body = Buffer.from(init.body as Uint8Array)
    const signal = init.signal as AbortSignal
    const command = body.toString('latin1', 0, 4)
    const forward = (): Promise<Response> => this.#forward(body)
    this.commands.push(command)
    this.pending++
    try {
      const response = await Promise.race([
        this.intercept({ command, forward }) ?? forward(),
        once(signal, 'abort').then(() => Promise.reject(signal.reason))
      ])
      return new Response(response.body?.pipeThrough(new TransformStream(), { signal }), response)
    } finally {
      this.pending--
    }
  }

  async #forward (body: Buffer): Promise<Response> {
    const [near, far] = duplexPair()
    this.#app.server.emit('connection', far)
    const headers = { accept: TYPE }
    const sent = request({ method: 'POST', headers, createConnection: () => near })
    const [response] = await once(sent.end(body), 'response') as [IncomingMessage]
    return new Response(Buffer.concat(await response.toArray()), {
      status: response.statusCode as number,
      headers: { 'content-type': response.headers['content-type'] ?? '' }
    })
  }
}

/** An empty response of one of the library's servers. */
export function fromNode (status: number): Response {
  return new Response(null, { status, headers: { 'content-type': TYPE } })
}

/** A proxy's own error page. */
export function fromProxy (status: number): Response {
  return new Response('A page of the proxy', { status })
}

export function noResponse (): Promise<Response> {
  return new Promise(() => {})
}

/** Waits on the frozen clock. */
export function delay (ms: number): Promise<void> {
  return new Promise((resolve) => { setTimeout(resolve, ms) })
}

/** Returns a response that begins immediately, and whose body takes `ms`. */
export function withSlowBody (response: Response, ms: number): Response {
  const link = new TransformStream({ flush: () => delay(ms) })
  return new Response(response.body?.pipeThrough(link), response)
}
