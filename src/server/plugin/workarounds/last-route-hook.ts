import type { FastifyInstance, RouteOptions } from 'fastify'

/**
 * Calls `finish` when all onRoute hooks have seen a route, and before Fastify reads its options.
 * Call it from an onRoute hook.
 *
 * Fastify has no hook for that moment, but it also runs an onRoute hook that is added while it
 * iterates over them. Hooks cannot be removed, so this one ignores all later routes.
 */
export function afterRouteHooks (
  instance: FastifyInstance, route: RouteOptions, finish: () => void
): void {
  instance.addHook('onRoute', (seen) => { if (seen === route) finish() })
}
