import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import type { FastifyPluginAsync } from 'fastify'
import type { WebsockOptions } from '../../src/index.ts'
import { loadBuilt } from '../helpers/built.ts'
import { buildApp, type Teardown } from '../helpers/server.ts'
import type { Listen } from '../helpers/sockets.ts'
import { until } from '../helpers/until.ts'

/** Serves a `ts route` block at `/`. `scope` has the values of the names that it uses. */
export async function startPublishedRoute (
  t: Teardown, listen: Listen, block: string, scope: object, options: WebsockOptions = {}
) {
  const { code } = transformSync(`const route = {${block}}`, { loader: 'ts' })
  const buildRoute = compileFunction(`${code}return route`, Object.keys(scope))
  const { app, logs } = buildApp(t)
  await app.register(loadBuilt('fastify-websock') as FastifyPluginAsync<WebsockOptions>, options)
  app.get('/', buildRoute(...Object.values(scope)))
  const { url } = await listen(app)
  const untilAllClosed = (): Promise<void> => until(() => {
    const { open, closing } = app.websock.stats().routes['/']!.connections
    return open + closing === 0
  })
  return { app, logs, url: url('/'), untilAllClosed }
}
