import type { FastifyInstance } from 'fastify'
import type { typed } from 'fastify-websock'
import { connect } from 'fastify-websock/client'
import type { AddressInfo } from 'node:net'
import { WebSocket } from 'ws'

interface Ask { ref?: string, ask: string }

/**
 * Adds a route whose types are declared with the consumer's own import of `typed`. Sends it `hi`
 * with the client, closes the app and prints the reply.
 */
export async function exchange (app: FastifyInstance, declare: typeof typed): Promise<void> {
  app.get('/echo', {
    schema: { websocket: { receive: declare<Ask>(), send: declare<Ask>() } },
    websocketHandler: {
      init: (_args, ws) => ws.ok({ count: 0 }),
      handleIn (message, state, ws) {
        // @ts-expect-error -- the state is `{ count: number }`
        state.count satisfies string
        // @ts-expect-error -- only questions may be pushed
        if (state.count < 0) return ws.push(1)
        return ws.push({ ...message, ask: message.ask.toUpperCase() }, { count: state.count + 1 })
      }
    }
  })
  // @ts-expect-error -- an address is a string
  void (() => app.websock.ref(1))
  await app.listen({ port: 0, host: '127.0.0.1' })
  const url = `ws://127.0.0.1:${(app.server.address() as AddressInfo).port}/echo`
  // @ts-expect-error -- no such option
  void (() => connect(url, { retry: true }))
  const client = connect<{ send: Ask, receive: Ask }>(url, { WebSocket })
  const { ask } = await client.request({ ask: 'hi' })
  client.close()
  await app.close()
  process.stdout.write(ask)
}
