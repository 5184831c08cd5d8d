import type { Server } from 'node:http'

/**
 * For `localhost`, Fastify starts one more server for each further address. It forwards their
 * upgrades to the main server, but not their requests.
 */
export function findSecondaryServers (instance: object | null): readonly Server[] {
  if (instance === null) return []
  const key = Object.getOwnPropertySymbols(instance)
    .find(({ description }) => description === 'fastify.serverBindings')
  return key === undefined
    ? findSecondaryServers(Object.getPrototypeOf(instance) as object | null)
    : (instance as Record<symbol, Server[]>)[key] ?? []
}
