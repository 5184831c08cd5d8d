import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Http2ServerRequest } from 'node:http2'

/**
 * No browser or proxy pipelines a POST. But a socket's next request can arrive before Node has
 * reported the end of its previous response, so a limit of 1 would close real clients.
 */
const MAX_PIPELINED_REQUESTS = 16
/** The tabs of a browser share one HTTP/2 session. */
const MAX_POLLS_OF_SESSION = 8

/** What the polling requests of one HTTP/1.1 socket, or of one HTTP/2 session, have in flight. */
export class SocketUsage {
  static readonly #bySocket = new WeakMap<object, SocketUsage>()
  readonly #isMultiplexed: boolean
  #requests = 0
  #polls = 0

  static of (request: IncomingMessage): SocketUsage {
    const isMultiplexed = request.httpVersionMajor >= 2
    // In HTTP/2, `socket` is a proxy for one stream.
    const session = isMultiplexed ? (request as unknown as Http2ServerRequest).stream.session : null
    const socket = session ?? request.socket
    return SocketUsage.#bySocket.getOrInsertComputed(socket, () => new SocketUsage(isMultiplexed))
  }

  constructor (isMultiplexed: boolean) {
    this.#isMultiplexed = isMultiplexed
  }

  /** Returns false if too many requests are pipelined. Node itself would queue any number. */
  admit (response: ServerResponse): boolean {
    if (this.#isMultiplexed) return true
    response.on('close', () => { this.#requests-- })
    return ++this.#requests <= MAX_PIPELINED_REQUESTS
  }

  /** Returns whether the poll counts as occupying this socket. If so, call `endPoll` later. */
  beginPoll (): boolean {
    if (this.#polls >= (this.#isMultiplexed ? MAX_POLLS_OF_SESSION : 1)) return false
    this.#polls++
    return true
  }

  endPoll (): void { this.#polls-- }
}
