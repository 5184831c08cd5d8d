import type { FastifyReply, FastifyRequest, RouteHandlerMethod, RouteOptions } from 'fastify'

// In the global symbol registry, because the copy of this library that builds a route's handler
// need not be the one that the app has registered.
/** In a route's options: the result of `buildHandler`, without the wrappers of other plugins. */
export const kHandler: unique symbol = Symbol.for('fastify-websock.handler')
/** In a route's `config`: its `Serve` function. */
export const kServe: unique symbol = Symbol.for('fastify-websock.serve')

/** Responds to an upgrade, or calls `servePlain` for any other request. */
export type Serve =
  (request: FastifyRequest, reply: FastifyReply, servePlain: () => unknown) => unknown

/**
 * Builds the Fastify handler of a WebSocket route from the one for its plain requests. The route
 * must have it before any onRoute hook runs, so that whatever wraps `handler` wraps the upgrade.
 *
 * It is a proxy, because such a hook may read the name or the properties of the app's function.
 */
export function buildHandler (plain: RouteHandlerMethod): RouteHandlerMethod {
  return new Proxy(plain, {
    apply (_plain, instance, args: [FastifyRequest, FastifyReply]): unknown {
      const servePlain = (): unknown => Reflect.apply(plain, instance, args)
      // A wrapper may call the app's function with arguments of its own.
      const config = args[0]?.routeOptions?.config as { [kServe]?: Serve } | undefined
      const serve = config?.[kServe]
      return serve === undefined ? servePlain() : serve(args[0], args[1], servePlain)
    }
  })
}

/** Covers a route that got its `websocketHandler` from a hook, or bypassed the route methods. */
export function ensureHandler (route: RouteOptions): void {
  if (kHandler in route) return
  route.handler = buildHandler(route.handler)
  Reflect.set(route, kHandler, route.handler)
}

export function hasWrapper (route: RouteOptions): boolean {
  return route.handler !== Reflect.get(route, kHandler)
}
