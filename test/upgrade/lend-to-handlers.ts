import type { App } from '../helpers/server.ts'

/**
 * Runs each handler with a resource, as for a transaction, and passes its result through `map`.
 * Returns a function that counts the resources in use.
 */
export function lendToHandlers (app: App, map = (result: unknown) => result): () => number {
  let inUse = 0
  app.addHook('onRoute', (route) => {
    const { handler } = route
    route.handler = async function (request, reply) {
      inUse++
      try {
        return map(await handler.call(this, request, reply))
      } finally {
        inUse--
      }
    }
  })
  return () => inUse
}
