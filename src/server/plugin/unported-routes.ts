import type { FastifyInstance, onRequestHookHandler, RouteOptions } from 'fastify'
import { checkOptions } from '../options/check.ts'
import { ROUTE_OPTIONS, type WebsocketOptions } from '../options/options.ts'
import { checkOrigin } from '../upgrade/handshake.ts'
import type { CheckOrigin } from '../options/origins.ts'
import type { UpgradeGate } from '../upgrade/upgrade-gate.ts'
import { makeResponsesFinal } from './final-response.ts'
import { warnOfAnyOrigin } from './on-route.ts'
import { isFastifyWebsocketRoute } from './route.ts'
import { addLastHooks } from './workarounds/last-hook.ts'
import { afterRouteHooks } from './workarounds/last-route-hook.ts'

type UnportedOptions = Pick<WebsocketOptions, 'checkOrigin'>

const UNPORTED_OPTIONS = { checkOrigin: ROUTE_OPTIONS.checkOrigin }

/**
 * Adds the origin check to the routes of @fastify/websocket: those with `websocket: true` or a
 * `wsHandler`, such as that of Mercurius. As on our own routes, it follows the onRequest hooks,
 * and a response of a hook is final.
 */
export function checkUnportedOrigins (
  instance: FastifyInstance, gate: UpgradeGate, pluginOption: CheckOrigin
): void {
  instance.addHook('onRoute', function (route) {
    if (route.method === 'HEAD' || !isFastifyWebsocketRoute(route)) return
    let option = pluginOption
    // Later onRoute hooks may set the options.
    this.after(async () => { option = readOwnOption(this, route) ?? pluginOption })
    afterRouteHooks(this, route, () => addLastHooks(route, {
      onRequest: buildHook(gate, () => option),
      preHandler: makeResponsesFinal(route, gate)
    }))
  })
}

/** Throws for any other entry of `websocketOptions`, which would have no effect. */
function readOwnOption (instance: FastifyInstance, route: RouteOptions): CheckOrigin | undefined {
  const name = `${String(route.method)}:${route.url}`
  const where = `in the websocketOptions of ${name}, which has no \`websocketHandler\``
  const own = checkOptions<UnportedOptions>(route.websocketOptions ?? {}, UNPORTED_OPTIONS, where)
  if (own.checkOrigin === false) warnOfAnyOrigin(instance, name)
  return own.checkOrigin
}

function buildHook (gate: UpgradeGate, getOption: () => CheckOrigin): onRequestHookHandler {
  return (request, _reply, done) => {
    const upgrade = gate.find(request.raw)
    if (upgrade === undefined) return done()
    // ws also accepts version 8 of the protocol, which has another name for the header.
    const origin =
      upgrade.headers.origin ?? request.raw.headers['sec-websocket-origin'] as string | undefined
    const verdict = checkOrigin(request, origin, getOption())
    if (verdict instanceof Promise) verdict.then(done, done)
    else done(verdict)
  }
}
