import { join as joinPath } from 'node:path'
import { buildSync } from 'esbuild'
import type { FastifyPluginAsync } from 'fastify'
import { WebSocket } from 'ws'
import {
  connect, createApi, joinRoom as joinProcedure, type Client
} from '../../../src/client/index.ts'
import type { WebsockOptions } from '../../../src/index.ts'
import type { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { loadBuilt, loadExample } from '../built.ts'
import { readPage, ROOT } from '../manual/pages.ts'
import { buildApp, listen, type App, type Teardown, type TestServer } from '../server.ts'
import { until } from '../until.ts'

export interface PluginSetup {
  /** The options of the example's plugin. */
  readonly options?: object
  readonly websock?: WebsockOptions
  /** Runs before the plugins are registered, to add hooks or more routes. */
  readonly prepare?: (app: App) => unknown
}

/**
 * Serves the plugin of a file in example/, such as `recipes/away`, whose export is named after the
 * file. The app has the built package, which the example imports.
 */
export async function startPlugin (
  t: Teardown, file: string, setup: PluginSetup = {}
): Promise<TestServer> {
  const { app, logs } = await buildPluginApp(t, file, setup)
  const server = await listen(app)
  await app.websock.engineReady()
  return { logs, ...server }
}

/** Like `startPlugin`, but the app does not listen yet. */
export async function buildPluginApp (
  t: Teardown, file: string, { options = {}, websock = {}, prepare }: PluginSetup = {}
): Promise<Pick<TestServer, 'app' | 'logs'>> {
  const { app, logs } = buildApp(t)
  await prepare?.(app)
  await app.register(loadBuilt('fastify-websock') as FastifyPluginAsync<WebsockOptions>, websock)
  await app.register(loadPlugin(file), options)
  return { app, logs }
}

export function loadPlugin (file: string): FastifyPluginAsync<Record<string, any>> {
  const name = file.replace(/.*\//, '').replace(/-(.)/g, (_, first: string) => first.toUpperCase())
  return loadExample(file)[name]
}

/** Creates an in-memory broker, with message history unless `log` is false. */
export function createNetwork (log = true): MemoryNetwork {
  const engines = loadBuilt('fastify-websock/testing/engines') as {
    MemoryNetwork: typeof MemoryNetwork
  }
  return new engines.MemoryNetwork({ log })
}

export type AnyClient = Client<any>

/** Connects the library's client, with a short backoff. It is closed when the test ends. */
export function openClient (
  t: Teardown, url: Parameters<typeof connect>[0], options: object = {}
): AnyClient {
  const client = connect<any>(url, { WebSocket, firstWaitMs: 5, maxWaitMs: 50, ...options })
  t.teardown(() => client.close())
  return client
}

/** Resolves with the close code and reason once the client has stopped reconnecting. */
export async function untilClosed (client: AnyClient): Promise<object> {
  await until(() => client.getSnapshot().status === 'closed')
  const { code, reason } = client.getSnapshot() as { code: number, reason: string }
  return { code, reason }
}

export interface Room {
  /** What a page would show: the messages since the last join that was not recovered. */
  messages: any[]
  readonly joins: Array<{ recovered: boolean, result: any }>
  readonly errors: Error[]
  readonly leave: () => void
}

/** Returns the procedures of a client, without their types. */
export const apiOf = (client: AnyClient): any => createApi(client)

/** Joins as the guides do, and resolves when the server has accepted or rejected the join. */
export async function joinRoom (client: AnyClient, input?: object, name = 'watch'): Promise<Room> {
  const room: Room = { messages: [], joins: [], errors: [], leave: () => subscription.leave() }
  const subscription = joinProcedure(apiOf(client)[name], input as never, {
    onJoin ({ recovered, result }) {
      room.joins.push({ recovered, result })
      if (!recovered) room.messages = []
    },
    onMessage: (message) => room.messages.push(message),
    onError: (error) => room.errors.push(error)
  })
  await until(() => room.joins.length + room.errors.length > 0)
  return room
}

/** Resolves with the error that a promise rejects with. Rejects if the promise resolves. */
export function errorOf (promise: Promise<unknown>): Promise<unknown> {
  return promise.then((value) => {
    throw new Error(`expected a rejection, got ${JSON.stringify(value)}`)
  }, (error: unknown) => error)
}

export function sendJson (url: string, method: string, body: object = {}): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method, headers, body: JSON.stringify(body) })
}

/** Returns the first code block of a page whose opening line or text contains `marker`. */
export function findCodeBlock (page: string, marker: string): string {
  const blocks = [...readPage(page).matchAll(/^```.*\n([^]*?)^```$/gm)]
  const code = blocks.find(([block]) => block.includes(marker))?.[1]
  if (code === undefined) throw new Error(`${page} has no code block with ${marker}`)
  return code
}

/** Bundles TypeScript for a browser, with the built package. */
export function bundle (contents: string): string {
  const { outputFiles } = buildSync({
    stdin: { contents, loader: 'ts', resolveDir: ROOT }, bundle: true, write: false
  })
  return outputFiles[0]!.text
}

/** Returns a `prepare` function that serves a page with this body and script at `/`. */
export function servePage (body: string, script: string): (app: App) => void {
  const html = `<!doctype html>${body}<script src="/page.js"></script>`
  return (app) => {
    app.get('/', (_request, reply) => reply.type('text/html').send(html))
    app.get('/page.js', (_request, reply) => reply.type('text/javascript').send(script))
  }
}
