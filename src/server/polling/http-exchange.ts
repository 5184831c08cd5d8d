import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { POLLING_TYPE, RESPONSE_TIMEOUT_MS } from '../../wire/polling.ts'
import type { EventLoop, TimerHandle } from '../scheduling/event-loop.ts'
import type { PollingCounters } from '../telemetry/telemetry.ts'

/** What an exchange needs from the app. */
export interface HttpExchangeContext {
  readonly loop: EventLoop
  readonly counters: PollingCounters
  readonly isDraining: () => boolean
}

const NOT_CACHEABLE = 'no-store, no-transform'
/** With `insecureHTTPParser`, a request can have header values that Node refuses to send. */
const PRINTABLE = /^[!-~]+$/

/** One HTTP request and its response. */
export class HttpExchange {
  readonly request: IncomingMessage
  /** Called when `hasEnded` becomes true. */
  onEnd: (() => void) | undefined
  readonly #response: ServerResponse
  readonly #app: HttpExchangeContext
  #timer: TimerHandle | undefined
  #hasEnded = false

  constructor (request: IncomingMessage, response: ServerResponse, app: HttpExchangeContext) {
    this.request = request
    this.#response = response
    this.#app = app
    response.on('close', () => this.#end())
  }

  /** True once the response has been sent or the client has disconnected. */
  get hasEnded (): boolean { return this.#hasEnded }

  /**
   * Sends a response that a page of any origin may read. That is safe, because `open` has passed
   * the origin check, and the other commands need its token.
   */
  respond (status: number, bytes?: Buffer, cookies: string[] = []): void {
    const { origin = '' } = this.request.headers
    this.#send(status, bytes, {
      'content-type': POLLING_TYPE,
      'x-content-type-options': 'nosniff',
      'set-cookie': cookies,
      // A proxy must not add these too: browsers reject a response that has them twice.
      ...PRINTABLE.test(origin) && {
        'access-control-allow-origin': origin,
        'access-control-allow-credentials': 'true'
      }
    })
  }

  /** Responds before the body is complete, and closes the socket instead of reading the rest. */
  interrupt (status: number): void {
    this.#response.shouldKeepAlive = false
    this.respond(status)
  }

  /** Rejects an `open`. Without CORS headers, a page learns no more than from a WebSocket. */
  reject (status: number, cookies: string[]): void {
    this.#send(status, undefined, { 'set-cookie': cookies })
  }

  #send (status: number, bytes: Buffer | undefined, headers: OutgoingHttpHeaders): void {
    if (this.#hasEnded) return
    const { loop, counters, isDraining } = this.#app
    const response = this.#response
    counters.responses.add(String(status))
    // A keep-alive connection would delay `server.close()`.
    if (isDraining()) response.shouldKeepAlive = false
    headers['cache-control'] = NOT_CACHEABLE
    headers['content-length'] = bytes?.length ?? 0
    this.#timer = loop.clock.setTimeout(() => this.#abandon(), RESPONSE_TIMEOUT_MS)
    this.#timer.unref()
    response.writeHead(status, headers).end(bytes)
  }

  /** Frees a response that the client does not read. */
  #abandon (): void {
    this.#response.destroy()
    // A response that is queued behind a pipelined one never emits 'close'.
    this.#end()
  }

  #end (): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    if (this.#timer !== undefined) this.#app.loop.clock.clearTimeout(this.#timer)
    this.onEnd?.()
  }
}
