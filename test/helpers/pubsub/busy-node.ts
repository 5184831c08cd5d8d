import { createClient } from 'redis'
import { redisEngine } from '../../../src/engines/redis-engine.ts'
import type { Engine } from '../../../src/index.ts'
import { startProxy, type Proxy } from '../proxy.ts'
import {
  startServer, type App, type ServerOptions, type Teardown, type TestServer
} from '../server.ts'
import { keepBusy } from './busy-rooms.ts'

const ROUND_TRIP_MS = 20

export interface BusyNodeOptions extends ServerOptions {
  /** Creates the engine for the broker at this port. Default: a Redis engine. */
  readonly createEngine?: (port: number) => Engine | Promise<Engine>
}

export interface BusyNode extends TestServer {
  /** The link between this node and the broker, for faults that affect no other node. */
  readonly link: Proxy
}

/**
 * Starts a healthy node on which some subscription is always in flight: its broker is 20 ms away,
 * and from the moment that it is ready, rooms open and close without a pause.
 */
export async function startBusyNode (
  t: Teardown, brokerPort: number, routes: (app: App) => unknown, options: BusyNodeOptions = {}
): Promise<BusyNode> {
  const { createEngine = createRedisEngine } = options
  const link = await startDistantLink(t, brokerPort)
  const websock = { ...options.websock, engine: await createEngine(link.port) }
  const server = await startServer(t, routes, { ...options, websock })
  if (!await server.app.websock.engineReady()) throw new Error('the node did not become ready')
  keepBusy(t, server.app)
  return { ...server, link }
}

/** Starts a proxy to a broker with a round trip of 20 ms, as to another zone. */
export async function startDistantLink (t: Teardown, brokerPort: number): Promise<Proxy> {
  const link = await startProxy(t, brokerPort)
  link.delayMs = ROUND_TRIP_MS / 2
  return link
}

function createRedisEngine (port: number): Engine {
  return redisEngine(createClient({ socket: { host: '127.0.0.1', port } }))
}
