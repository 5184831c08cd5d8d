import type { FastifyInstance } from 'fastify'
import fp from 'fastify-plugin'
import { findInternals } from '../server/plugin/plugin.ts'
import type { MountedRoute } from '../server/plugin/route.ts'
import { buildDocument } from './document.ts'
import { checkAsyncApiOptions, type AsyncApiOptions } from './options.ts'
import { servePage } from './page.ts'
import type { AsyncApi, AsyncApiDocument } from './types.ts'
import { toYaml } from './yaml.ts'

/**
 * A Fastify plugin that generates an AsyncAPI document for the WebSocket routes of its context and
 * its child contexts. `app.asyncapi()` returns the document. With `routePrefix`, the plugin also
 * serves the document and an interactive console.
 *
 * Startup fails with FST_WEBSOCK_UNDESCRIBABLE if a route's schema cannot be converted.
 *
 * Routes may be declared before or after it. Operations are named from the server's point of view.
 *
 * @example
 * await app.register(websock)
 * await app.register(asyncapi, {
 *   info: { title: 'Chat', version: '1.0.0' },
 *   routePrefix: '/docs'
 * })
 */
export const asyncapi = fp(register, { fastify: '5.x', name: 'fastify-websock/asyncapi' })

async function register (instance: FastifyInstance, given: AsyncApiOptions): Promise<void> {
  const options = checkAsyncApiOptions(given)
  let document: AsyncApiDocument | undefined
  let yaml: string | undefined
  instance.addHook('onReady', async () => {
    document = buildDocument(findRoutes(instance), options)
  })
  instance.decorate('asyncapi', ((format = {}) => {
    // More routes can be declared until the app is ready, so nothing is cached before that.
    const current = document ?? buildDocument(findRoutes(instance), options)
    if (format.yaml !== true) return current
    if (document === undefined) return toYaml(current)
    yaml ??= toYaml(current)
    return yaml
  }) as AsyncApi)
  if (options.routePrefix !== undefined) await servePage(instance, options.routePrefix)
}

/** Returns the WebSocket routes of a context and its children. */
function findRoutes (context: FastifyInstance): readonly MountedRoute[] {
  const routes = findInternals(context)?.onRoute.routes ?? []
  // Fastify creates a child context from its parent with Object.create.
  return routes.filter(({ instance }) =>
    instance === context || Object.prototype.isPrototypeOf.call(context, instance))
}
