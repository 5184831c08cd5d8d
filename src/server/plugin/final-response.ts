import type { FastifyReply, FastifyRequest, preHandlerHookHandler, RouteOptions } from 'fastify'
import { FST_WEBSOCK_ALREADY_REJECTED } from '../errors.ts'
import { isThenable } from '../foreign-value.ts'
import type { UpgradeGate } from '../upgrade/upgrade-gate.ts'
import type { WatchedReply } from '../upgrade/watched-reply.ts'

const kAcceptsUpgrades = Symbol('fastify-websock.acceptsUpgrades')

/**
 * Keeps an upgrade that has a response or an error from reaching the route's handler. Returns the
 * hook that must be the route's last preHandler hook.
 */
export function makeResponsesFinal (route: RouteOptions, gate: UpgradeGate): preHandlerHookHandler {
  const watch = (request: FastifyRequest, reply: FastifyReply): WatchedReply | undefined =>
    gate.find(request.raw)?.watchReply(reply)
  const mark = { [kAcceptsUpgrades]: true }
  route.config = { ...route.config, ...mark } as NonNullable<RouteOptions['config']>
  const { handler } = route
  route.handler = function (request, reply) {
    const watched = watch(request, reply)
    // After a response, our preHandler hook stops Fastify. So the caller is an error handler.
    if (watched?.hasBegun === true) throw new FST_WEBSOCK_ALREADY_REJECTED()
    const result = handler.call(this, request, reply)
    if (watched === undefined || result === reply || !isThenable(result)) return result
    return Promise.resolve(result).then((payload) => watched.filterResult(payload))
  }
  return (request, reply, done) => { if (watch(request, reply)?.hasBegun !== true) done() }
}

/** Starts to watch the reply of an upgrade on such a route. Call it before the app's hooks. */
export function watchResponse (
  request: FastifyRequest, reply: FastifyReply, gate: UpgradeGate
): void {
  const upgrade = gate.find(request.raw)
  if (upgrade === undefined) return
  if (kAcceptsUpgrades in (request.routeOptions.config ?? {})) upgrade.watchReply(reply)
}
