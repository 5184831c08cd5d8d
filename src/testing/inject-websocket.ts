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
 * The client's URL may be only a path. Otherwise its host becomes the `Host` header. Messages are
 * not compressed. If the app fails to start, the client closes at its next attempt with that error.
 *
 * @example
 * const WebSocket = injectWebSocket(app, { headers: { cookie: 'session=ann' } })
 * const client = connect<Contract>('/ws', { WebSocket })
 */
export function injectWebSocket (
  app: Pick<FastifyInstance, 'server'> & { ready (): PromiseLike<unknown> },
  { headers = {} }: InjectWebSocketOptions = {}
): WebSocketConstructor {
  let failedStart: { readonly error: unknown } | undefined

  async function ready (): Promise<void> {
    try {
      await app.ready()
    } catch (error) {
      failedStart = { error }
      throw error
    }
  }

  return class extends InjectedWebSocket {
    constructor (url: string | URL, protocols: string | string[] = []) {
      // The client ignores the cause of an `error` event, but reports what a constructor throws.
      if (failedStart !== undefined) throw failedStart.error
      super({ server: app.server, ready }, url, { headers, subprotocols: [protocols].flat() })
    }
  }
}
