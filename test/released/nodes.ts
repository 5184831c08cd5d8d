import Fastify, { type FastifyInstance } from 'fastify'
import type { WebsockOptions } from '../../src/index.ts'
import type { Teardown } from '../helpers/server.ts'
import { loadBaseline, loadCurrent, type Libraries, type ServerLibrary } from './baseline.ts'

export interface Direction {
  readonly direction: string
  readonly from: Libraries
  readonly to: Libraries
}

/** Returns both orders of the baseline and the current source. */
export function loadDirections (t: Teardown): Direction[] {
  const baseline = loadBaseline(t)
  const current = loadCurrent()
  return [
    { direction: 'from the baseline', from: baseline, to: current },
    { direction: 'to the baseline', from: current, to: baseline }
  ]
}

/** Creates an app with the plugin of one version, and collects its warnings and errors. */
export async function createNode (t: Teardown, library: ServerLibrary, options: WebsockOptions) {
  const problems: string[] = []
  const stream = { write: (line: string) => { problems.push(line) } }
  const app = Fastify({ logger: { level: 'warn', stream } })
  t.teardown(() => app.close())
  await app.register(library.default, options)
  return { app: app as FastifyInstance, problems }
}

/** Starts an app, and returns its WebSocket URL once its engine is ready. */
export async function listen (app: FastifyInstance): Promise<string> {
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  await app.websock.engineReady()
  return url.replace('http', 'ws')
}
