import { Registry } from 'prom-client'
import { websockMetrics } from '../../src/metrics/index.ts'
import {
  startServer, type App, type ServerOptions, type Teardown, type TestServer
} from './server.ts'

/** Like `startServer`, with the metrics in a registry of its own. */
export async function startWithMetrics (
  t: Teardown, routes: (app: App) => unknown, options: ServerOptions = {}
): Promise<TestServer & { registry: Registry }> {
  const registry = new Registry()
  const server = await startServer(t, async (app) => {
    await app.register(websockMetrics, { registry })
    await routes(app)
  }, options)
  return { ...server, registry }
}
