import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import { Type } from 'typebox'
import * as library from '../../../src/index.ts'
import { startServer, type Teardown, type TestServer } from '../server.ts'
import { findCodeBlock } from './pages.ts'

const require = createRequire(import.meta.url)

/** A `Date` for a block's scope that follows the frozen clock, which does not replace `Date`. */
export const FROZEN_DATE = { now: () => performance.now() }

/** Starts a server with the routes of a block, as found by `runBlock`. */
export function startBlock (
  t: Teardown, page: string, marker: string, scope = {}
): Promise<TestServer> {
  // The frozen clock could pass a heartbeat's deadline before the pong arrives.
  const websock = { heartbeatIntervalMs: 0 }
  return startServer(t, (app) => runBlock(page, marker, { app, ...scope }), { websock })
}

/** Runs the first block that contains `marker` of a page, such as `guides/handlers`. */
export function runBlock (page: string, marker: string, scope: object): Promise<void> {
  return runCode(findCodeBlock(`docs/${page}.md`, marker), scope)
}

/** Runs TypeScript without its imports. `scope` has the names that it imports or declares. */
export async function runCode (source: string, scope: object): Promise<void> {
  const { code } = transformSync(source.replace(/^import .*/gm, ''), { loader: 'ts' })
  const { errorCodes, topic, typed } = library
  const values = { errorCodes, topic, typed, Type, ...scope }
  const run = compileFunction(`return (async () => { ${code} })()`, Object.keys(values))
  await run(...Object.values(values))
}

/**
 * Like `runBlock`, but loads what the block imports, and `page` is a whole path. `modules` replaces
 * imported modules. The library is that of `src/`.
 */
export async function runBlockWithImports (
  page: string, marker: string, scope: object, modules: Record<string, unknown> = {}
): Promise<void> {
  const source = findCodeBlock(page, marker)
  const imports = source.match(/^import .*$/gm) ?? []
  const body = source.replaceAll(/^(import|declare) .*$/gm, '')
  const { code } = transformSync(
    `${imports.join('\n')}\nexport async function run () {\n${body}\n}`,
    { loader: 'ts', format: 'cjs' }
  )
  const load = (name: string): unknown =>
    name === 'fastify-websock' ? library : modules[name] ?? require(name)
  const loaded = { exports: {} as { run: () => Promise<void> } }
  const names = ['module', 'require', ...Object.keys(scope)]
  compileFunction(code, names)(loaded, load, ...Object.values(scope))
  await loaded.exports.run()
}
