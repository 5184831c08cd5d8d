import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyInstance } from 'fastify'
import type { WebSocketConstructor } from '../client/types.ts'
import { InjectedWebSocket } from './injected-websocket.ts'

/** The options of {@link injectWebSocket}. */
export interface InjectWebSocketOptions {
  /** Additional headers of each upgrade request, such as `cookie`, `origin` or `authorization`. */
  readonly headers?: OutgoingHttpHeaders | undefined
}

/**
 * Returns a class for the `WebSocket` option of the real client. Its connections reach the app in
 * memory, so the app need not listen. Hooks, validation and timers are the real ones.
 *
 * @example
 * const WebSocket = injectWebSocket(app, { headers: { cookie: 'session=ann' } })
 * const client = connect<Contract>('/ws', { WebSocket })
 */
export function injectWebSocket (
  app: Pick<FastifyInstance, 'server'> & { ready (): PromiseLike<unknown> },
  { headers = {} }: InjectWebSocketOptions = {}
): WebSocketConstructor {
  return class extends InjectedWebSocket {
    constructor (url: string | URL, protocols: string | string[] = []) {
      super(app, url, { headers, subprotocols: [protocols].flat() })
    }
  }
}
