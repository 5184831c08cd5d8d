import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Parser } from '@asyncapi/parser'
import websock from '../../src/index.ts'
import { asyncapi, type AsyncApiDocument, type AsyncApiOptions } from '../../src/asyncapi/index.ts'
import { buildApp, type App, type Teardown } from './server.ts'

const EXAMPLE = join(__dirname, '../../example/dist')

export async function describe (
  t: Teardown,
  routes: (app: App) => unknown,
  options: AsyncApiOptions = {}
): Promise<{ app: App, document: AsyncApiDocument }> {
  const { app } = buildApp(t)
  await app.register(websock)
  await app.register(asyncapi, options)
  await routes(app)
  await app.ready()
  return { app, document: app.asyncapi() }
}

export async function exampleRoutes (app: App): Promise<void> {
  await app.register(require(join(EXAMPLE, 'connection-timer/connection-timer.js')).connectionTimer)
  await app.register(require(join(EXAMPLE, 'chat/chat.js')).chat)
  await app.register(require(join(EXAMPLE, 'echo.js')).echo)
  await app.register(require(join(EXAMPLE, 'stream.js')).stream)
  await app.register(require(join(EXAMPLE, 'answer/answer.js')).answer)
  await app.register(require(join(EXAMPLE, 'gossip/gossip.js')).gossip, { games: [] })
}

const parser = new Parser()

interface Compiler { compile (schema: { $id?: string }, meta?: boolean): unknown }

/**
 * Caches the AsyncAPI schemas. Spectral would spend a second recompiling them for each document.
 */
const { prototype } = (
  createRequire(require.resolve('@stoplight/spectral-functions'))('ajv') as {
    default: { prototype: Compiler }
  }
).default
const { compile } = prototype
const compiled = new Map<string, unknown>()
prototype.compile = function (schema, meta) {
  const { $id = '' } = schema
  if (!$id.startsWith('http://asyncapi.com/')) return compile.call(this, schema, meta)
  if (!compiled.has($id)) compiled.set($id, compile.call(this, schema, meta))
  return compiled.get($id)
}

/** Returns the AsyncAPI parser's diagnostics, including hints. Empty for a valid document. */
export async function diagnose (document: string | object): Promise<string[]> {
  const { diagnostics, document: parsed } = await parser.parse(
    typeof document === 'string' ? document : JSON.stringify(document)
  )
  const found = diagnostics.map(
    ({ code, message, path }) => `${String(code)} at ${path.join('/')}: ${message}`
  )
  return parsed === undefined ? [...found, 'not parsed'] : found
}
