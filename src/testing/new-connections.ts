import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import type { Connection } from '../server/connection/connection.ts'
import { findInternals } from '../server/plugin/plugin.ts'

type App = Pick<FastifyInstance, 'server'>

/** Lists the server's connections that may be this client's, oldest first. */
type FindCandidates = (client: Duplex) => Connection[]

/**
 * Call this before a client connects, and its result after the upgrade. There can be several
 * candidates only on a Unix socket, which has no ports.
 *
 * It reads as few ports as it can, because a test may have thousands of open clients.
 */
export function watchNewConnections (app: App): FindCandidates {
  const isUnixSocket = typeof app.server.address() === 'string'
  if (!isUnixSocket) return (client) => findByPort(app, (client as Socket).localPort)
  const earlier = new Set(listConnections(app))
  return () => listConnections(app)
    .filter((connection) => !earlier.has(connection) && portOf(connection) === undefined)
}

function findByPort (app: App, clientPort: number | undefined): Connection[] {
  const newest = listConnections(app).findLast((connection) => portOf(connection) === clientPort)
  return newest === undefined ? [] : [newest]
}

function listConnections (app: App): Connection[] {
  return [...findInternals(app)?.registry.values() ?? []]
}

function portOf ({ options }: Connection): number | undefined {
  return (options.socket as Socket).remotePort
}
