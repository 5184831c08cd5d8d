import type { FastifyTypeProvider, FastifyTypeProviderDefault } from 'fastify'
import type { DefineWebsocketRoute } from './types.ts'

/**
 * Defines a WebSocket route outside of `app.get`, with the same type inference. Export it to derive
 * the client's types with `ContractOf`. For a type provider, use {@link withTypeProvider}.
 *
 * @example
 * export const echo = defineWebsocketRoute({
 *   websocketHandler: { handleIn: (message, _state, ws) => ws.push(message) }
 * })
 * app.get('/echo', echo)
 */
export const defineWebsocketRoute: DefineWebsocketRoute<FastifyTypeProviderDefault> = (route) =>
  route as never

/**
 * Returns a `defineWebsocketRoute` that infers types from schemas with a Fastify type provider.
 *
 * @example
 * const { defineWebsocketRoute } = withTypeProvider<TypeBoxTypeProvider>()
 */
export function withTypeProvider<TP extends FastifyTypeProvider> (): {
  /** Defines a WebSocket route whose types are inferred with this type provider. */
  readonly defineWebsocketRoute: DefineWebsocketRoute<TP>
} {
  return { defineWebsocketRoute: (route) => route as never }
}
