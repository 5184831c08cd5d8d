import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import fastifyWebsocket from '@fastify/websocket'
import Fastify, { type FastifyPluginCallback, type RouteShorthandOptions } from 'fastify'
import { WebSocketServer, type WebSocket } from 'ws'
import { loadBuilt } from '../helpers/built.ts'
import { ENDPOINTS, type Endpoint } from './case.ts'

/** Which implementation runs the echo server, in a process of its own. */
export type ServerKind = 'ours' | 'ws' | 'fastify-websocket'

/** The peak memory growth since startup in bytes, and the longest busy period in CPU time. */
export interface Load {
  readonly rss: number
  readonly external: number
  readonly heapUsed: number
  readonly busyMs: number
}

/** Sent to the parent process at startup. */
export type Ports = Readonly<Record<Endpoint, number>>
/** Sent to the parent process on request. `load` is the peak since the previous request. */
export interface ServerReport {
  readonly load: Load
  readonly sockets: number
  /** The CPU time of the process so far. */
  readonly cpuMs: number
}

const SHORT_TIMEOUT_MS = 500
const GC_THRESHOLD_BYTES = 32 * 1024 * 1024

const HOOKS: Partial<Record<Endpoint, (done: () => void) => void>> = {
  slow: (done) => { setTimeout(done, 200) },
  stuck: () => {}
}

const OPTIONS: Partial<Record<Endpoint, object>> = {
  deflate: { compress: true },
  hasty: {
    heartbeatIntervalMs: SHORT_TIMEOUT_MS,
    heartbeatTimeoutMs: SHORT_TIMEOUT_MS,
    closeTimeoutMs: SHORT_TIMEOUT_MS
  },
  stuck: { upgradeTimeoutMs: SHORT_TIMEOUT_MS, closeTimeoutMs: SHORT_TIMEOUT_MS }
}

const STARTS: Readonly<Record<ServerKind, (endpoint: Endpoint) => Promise<Server>>> = {
  ours: (endpoint) => {
    // Loaded untyped, because the types of dist and src cannot be in one program.
    const websock = loadBuilt('fastify-websock') as FastifyPluginCallback<object>
    const websocketHandler = {
      handleIn: (message: unknown, _state: unknown, ws: { push: (message: unknown) => unknown }) =>
        ws.push(message)
    }
    return startFastify(endpoint, websock, OPTIONS[endpoint] ?? {}, { websocketHandler })
  },

  async ws (endpoint) {
    const hook = HOOKS[endpoint]
    const server = new WebSocketServer({
      port: 0,
      host: '127.0.0.1',
      perMessageDeflate: endpoint === 'deflate',
      ...hook && { verifyClient: (_info, done) => hook(() => done(true)) }
    })
    server.on('connection', echo)
    await new Promise((resolve) => server.once('listening', resolve))
    return (server as unknown as { _server: Server })._server
  },

  'fastify-websocket': (endpoint) => {
    const options = { options: { perMessageDeflate: endpoint === 'deflate' } }
    return startFastify(endpoint, fastifyWebsocket as never, options, { websocket: true }, echo)
  }
}

async function startFastify (
  endpoint: Endpoint, plugin: FastifyPluginCallback<object>, options: object, route: object,
  handler?: unknown
): Promise<Server> {
  const app = Fastify()
  await app.register(plugin, options)
  const hook = HOOKS[endpoint]
  const preValidation = (_request: unknown, _reply: unknown, done: () => void) => hook?.(done)
  const all = { ...route, ...hook && { preValidation } }
  app.get('/', all as RouteShorthandOptions, handler as never)
  await app.listen({ port: 0, host: '127.0.0.1' })
  return app.server
}

function echo (socket: WebSocket): void {
  socket.on('error', () => {})
  socket.on('message', (data, binary) => { socket.send(data, { binary }) })
}

const GROWING = ['rss', 'external', 'heapUsed'] as const

export function max (a: Load, b: Load): Load {
  const names = [...GROWING, 'busyMs'] as const
  return Object.fromEntries(names.map((name) => [name, Math.max(a[name], b[name])])) as never
}

/** Measures memory growth, collecting garbage first if there may be a lot of it. */
function growth (start: NodeJS.MemoryUsage, busyMs: number): Load {
  if (process.memoryUsage.rss() - start.rss > GC_THRESHOLD_BYTES) globalThis.gc?.()
  const now = process.memoryUsage()
  const grown = Object.fromEntries(GROWING.map((name) => [name, now[name] - start[name]]))
  return { ...grown, busyMs } as never
}

async function main (kind: ServerKind): Promise<void> {
  const servers = await Promise.all(ENDPOINTS.map((endpoint) => STARTS[kind](endpoint)))
  const start = process.memoryUsage()
  let load = growth(start, 0)
  let before = process.cpuUsage()
  // Not an interval: a collection can outlast it, and would then run in every event loop turn.
  // Node accepts one connection per turn, so each peer of a crowd would wait for a collection.
  const sampler = setTimeout(() => {
    load = max(load, growth(start, cpuMsSince(before)))
    before = process.cpuUsage()
    sampler.refresh()
  }, 50)
  process.on('message', async () => {
    const counts = await Promise.all(servers.map((server) => new Promise<number>((resolve) =>
      server.getConnections((_error, count) => resolve(count)))))
    const sockets = counts.reduce((a, b) => a + b)
    send('report', { load, sockets, cpuMs: cpuMsSince() })
    load = growth(start, 0)
  })
  process.on('disconnect', () => process.exit())
  const ports = Object.fromEntries(ENDPOINTS.map((endpoint, i) =>
    [endpoint, (servers[i]?.address() as AddressInfo).port]))
  send('ready', ports)
}

function cpuMsSince (before?: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

function send (type: string, value: unknown): void { process.send?.({ type, value }) }

// Other files import this one for its types and `max`.
if (process.send !== undefined && import.meta.main) void main(process.argv[2] as ServerKind)
