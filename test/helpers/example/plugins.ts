import type { FastifyPluginAsync } from 'fastify'
import type { WebsockOptions } from '../../../src/index.ts'
import type { MemoryNetwork } from '../../../src/testing/engines/index.ts'
import { loadBuilt, loadExample } from '../built.ts'
import { buildApp, listen, type App, type Teardown, type TestServer } from '../server.ts'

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
