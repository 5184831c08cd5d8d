import type { Server } from 'node:http'
import type {
  FastifyInstance, FastifyServerOptions, onRequestHookHandler, RouteOptions
} from 'fastify'
import { readSymbol } from '../../upgrade/read-symbol.ts'

/** Returns the options of `Fastify()`, of which `initialConfig` has only a part. */
export function readServerOptions (instance: FastifyInstance): FastifyServerOptions | undefined {
  return readSymbol(instance, 'fastify.options') as FastifyServerOptions | undefined
}

/**
 * For `localhost`, Fastify starts one more server for each further address. It forwards their
 * upgrades to the main server, but not their requests.
 */
export function findSecondaryServers (instance: FastifyInstance): readonly Server[] {
  return readSymbol(instance, 'fastify.serverBindings') as Server[] | undefined ?? []
}

/**
 * True if `app.close()` closes the main server however it was started. Fastify closes that of a
 * `serverFactory` only after `app.listen()`.
 */
export function ownsServer (instance: FastifyInstance): boolean {
  const options = readServerOptions(instance)
  return options !== undefined && options.serverFactory === undefined
}

/** Adds a hook ahead of the context's onRequest hooks. Does nothing if it has none. */
export function precedeRequestHooks (instance: FastifyInstance, hook: onRequestHookHandler): void {
  const hooks = readSymbol(instance, 'fastify.hooks') as { onRequest?: unknown } | undefined
  if (Array.isArray(hooks?.onRequest) && hooks.onRequest.length > 0) hooks.onRequest.unshift(hook)
}

/** Adds a hook ahead of the context's onRoute hooks. */
export function precedeRouteHooks (
  instance: FastifyInstance, hook: (route: RouteOptions) => void
): void {
  const hooks = readSymbol(instance, 'fastify.hooks') as { onRoute?: unknown } | undefined
  if (Array.isArray(hooks?.onRoute)) hooks.onRoute.unshift(hook)
}

/** Adds a hook ahead of the onReady hooks of all contexts. Those of the root run first. */
export function precedeReadyHooks (instance: FastifyInstance, hook: () => Promise<void>): void {
  const parent = Object.getPrototypeOf(instance) as FastifyInstance
  if (readSymbol(parent, 'fastify.hooks') !== undefined) return precedeReadyHooks(parent, hook)
  const hooks = readSymbol(instance, 'fastify.hooks') as { onReady?: unknown } | undefined
  if (Array.isArray(hooks?.onReady)) hooks.onReady.unshift(hook)
  else instance.addHook('onReady', hook)
}

/** Applies `forceCloseConnections` again, to the connections that followed Fastify's own pass. */
export function closeLateConnections (instance: FastifyInstance): void {
  // An HTTP/2 server lacks `closeAllConnections`, and Fastify gives it this method instead.
  const server: Server & { closeHttp2Sessions?: () => void } = instance.server
  const state = readSymbol(instance, 'fastify.state') as { listening?: boolean } | undefined
  if (instance.initialConfig.forceCloseConnections === true && state?.listening === true) {
    server.closeAllConnections?.()
  }
  server.closeHttp2Sessions?.()
}

/** True if Fastify responds to every request with 503 once `app.close()` has been called. */
export function refusesWhileClosing (instance: FastifyInstance): boolean {
  const options = readServerOptions(instance)
  // Fastify takes an explicit `undefined` for false.
  return Boolean({ return503OnClosing: true, ...options }.return503OnClosing)
}
