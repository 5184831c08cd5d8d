import { createRequire } from 'node:module'
import { Parser } from '@asyncapi/parser'
import websock from '../../src/index.ts'
import { asyncapi, type AsyncApiDocument, type AsyncApiOptions } from '../../src/asyncapi/index.ts'
import { loadExample } from '../helpers/built.ts'
import { buildApp, type App, type Teardown } from '../helpers/server.ts'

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
  await app.register(loadExample('connection-timer/connection-timer').connectionTimer)
  await app.register(loadExample('chat/chat').chat)
  await app.register(loadExample('echo').echo)
  await app.register(loadExample('stream').stream)
  await app.register(loadExample('answer/answer').answer)
  await app.register(loadExample('gossip/gossip').gossip, { games: [] })
}

const parser = new Parser()

interface Compiler { compile (schema: { $id?: string }, meta?: boolean): unknown }

/**
 * Caches the AsyncAPI schemas. Spectral would spend a second recompiling them for each document.
 */
const { prototype } = (
  createRequire(import.meta.resolve('@stoplight/spectral-functions'))('ajv') as {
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
