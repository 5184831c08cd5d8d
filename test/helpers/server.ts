import { readFileSync } from 'node:fs'
import { Writable } from 'node:stream'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { IncomingMessage, ServerResponse } from 'node:http'
import Fastify, {
  type FastifyBaseLogger, type FastifyInstance, type FastifyServerOptions, type RawServerDefault
} from 'fastify'
import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox'
import websock, {
  type WebsocketHandler, type WebsocketOptions, type WebsockOptions
} from '../../src/index.ts'

export interface Teardown { teardown: (handler: () => unknown) => void }

const readFixture = (name: string): Buffer =>
  readFileSync(join(import.meta.dirname, '../fixtures', name))
export const HTTPS = {
  key: readFixture('localhost-key.pem'), cert: readFixture('localhost-cert.pem')
}

export type App = FastifyInstance<
  RawServerDefault,
  IncomingMessage,
  ServerResponse,
  FastifyBaseLogger,
  TypeBoxTypeProvider
>

export interface LogLine {
  level: number
  msg: string
  err?: { type: string, message: string, code?: string, stack?: string }
  callback?: string
  websocket?: string
  route?: string
  [key: string]: unknown
}

export interface TestServer {
  app: App
  port: number
  url: (path: string) => string
  http: (path: string) => string
  /** The log entries at `level` and above. The default level is warn. */
  logs: LogLine[]
}

export interface ServerOptions {
  websock?: WebsockOptions
  fastify?: FastifyServerOptions
  level?: string
  /** For a server that replaces another. The default is a free port. */
  port?: number
}

/** Starts a server with the plugin on a free port of 127.0.0.1. It is closed when the test ends. */
export async function startServer (
  t: Teardown,
  routes: (app: App) => unknown,
  options: ServerOptions = {}
): Promise<TestServer> {
  const { app, logs } = buildApp(t, options)
  await app.register(websock, options.websock ?? {})
  await routes(app)
  return { logs, ...await listen(app, options.port) }
}

/** A handler whose state may be anything. */
export type Handler = WebsocketHandler<{ State: any }>

export const echo: Handler = { handleIn: (message, _state, ws) => ws.push(message) }

export function startRoute (
  t: Teardown,
  websocketHandler: Handler,
  websocketOptions: WebsocketOptions = {},
  options: ServerOptions = {}
): Promise<TestServer> {
  return startServer(t, (app) => { app.get('/', { websocketOptions, websocketHandler }) }, options)
}

type Callback = (message: any, state: any, ws: any) => unknown

/** A route whose messages and schemas have no types at compile time. */
export interface UntypedRoute {
  readonly schema?: { readonly websocket: object }
  readonly validatorCompiler?: unknown
  readonly websocketOptions?: WebsocketOptions
  readonly websocketHandler: {
    readonly init?: (args: any, ws: any) => unknown
    readonly on?: Readonly<Record<string, Readonly<Record<string, Callback>>>>
    readonly [name: string]: unknown
    readonly handleIn?: Callback
    readonly handleInvalid?: Callback
    readonly handleControl?: Callback
    readonly terminate?: Callback
  }
}

export function addUntyped (app: App, routes: Readonly<Record<string, UntypedRoute>>): void {
  for (const [path, route] of Object.entries(routes)) app.get(path, route as never)
}

/** Starts a server whose only route is an untyped one at `/`. */
export function startUntyped (
  t: Teardown, route: UntypedRoute, options: ServerOptions = {}
): Promise<TestServer> {
  return startServer(t, (app) => addUntyped(app, { '/': route }), options)
}

/** Like `startUntyped`, in an app that has set these compilers. */
export function startWithCompilers (
  t: Teardown,
  { validator, serializer }: { validator: unknown, serializer?: unknown },
  route: UntypedRoute,
  options: ServerOptions = {}
): Promise<TestServer> {
  return startServer(t, (app) => {
    app.setValidatorCompiler(validator as never)
    if (serializer !== undefined) app.setSerializerCompiler(serializer as never)
    addUntyped(app, { '/': route })
  }, options)
}

/** Builds a Fastify instance with captured logs, without the plugin. */
export function buildApp (t: Teardown, options: ServerOptions = {}): { app: App, logs: LogLine[] } {
  const logs: LogLine[] = []
  const stream = new Writable({
    write (chunk: Buffer, _encoding, done) {
      for (const line of chunk.toString().trim().split('\n')) logs.push(JSON.parse(line) as LogLine)
      done()
    }
  })
  const app = Fastify({
    logger: { level: options.level ?? 'warn', stream },
    ...options.fastify
  }).withTypeProvider<TypeBoxTypeProvider>() as unknown as App
  t.teardown(() => app.close())
  return { app, logs }
}

export async function listen (app: App, fixedPort = 0): Promise<Omit<TestServer, 'logs'>> {
  await app.listen({ port: fixedPort, host: '127.0.0.1' })
  const { port } = app.server.address() as AddressInfo
  return {
    app,
    port,
    url: (path) => `ws://127.0.0.1:${port}${path}`,
    http: (path) => `http://127.0.0.1:${port}${path}`
  }
}
