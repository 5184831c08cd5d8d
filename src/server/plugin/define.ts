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
 * To add a hook, spread the route where you mount it, and annotate the request as
 * `FastifyRequest & { params: P, query: Q }`. If the app lacks the route's type provider, or the
 * annotation contradicts the schema, the error ends with
 * `Type 'unknown' is not assignable to type …`.
 *
 * With json-schema-to-ts, set `keepDefaultedPropertiesOptional: true` in the provider's
 * `ValidatorSchemaOptions`, because received messages do not get defaults.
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
