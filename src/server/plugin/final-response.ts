import type { FastifyReply, FastifyRequest, preHandlerHookHandler, RouteOptions } from 'fastify'
import { FST_WEBSOCK_ALREADY_REJECTED } from '../errors.ts'
import type { UpgradeGate } from '../upgrade/upgrade-gate.ts'

const kAcceptsUpgrades = Symbol('fastify-websock.acceptsUpgrades')

/**
 * Keeps an upgrade that has a response or an error from reaching the route's handler. Returns the
 * hook that must be the route's last preHandler hook.
 */
export function makeResponsesFinal (route: RouteOptions, gate: UpgradeGate): preHandlerHookHandler {
  const hasResponded = (request: FastifyRequest, reply: FastifyReply): boolean =>
    gate.find(request.raw)?.watchReply(reply).hasBegun === true
  const mark = { [kAcceptsUpgrades]: true }
  route.config = { ...route.config, ...mark } as NonNullable<RouteOptions['config']>
  const { handler } = route
  route.handler = function (request, reply) {
    // After a response, our preHandler hook stops Fastify. So the caller is an error handler.
    if (hasResponded(request, reply)) throw new FST_WEBSOCK_ALREADY_REJECTED()
    return handler.call(this, request, reply)
  }
  return (request, reply, done) => { if (!hasResponded(request, reply)) done() }
}

/** Starts to watch the reply of an upgrade on such a route. Call it before the app's hooks. */
export function watchResponse (
  request: FastifyRequest, reply: FastifyReply, gate: UpgradeGate
): void {
  const upgrade = gate.find(request.raw)
  if (upgrade === undefined) return
  if (kAcceptsUpgrades in (request.routeOptions.config ?? {})) upgrade.watchReply(reply)
}
