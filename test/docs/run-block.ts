import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import * as library from '../../src/index.ts'
import { findCodeBlock } from '../example/helpers.ts'

/**
 * Runs the first code block of a page that contains `marker`. `scope` has the names that the block
 * assumes or declares, and `modules` replaces what it imports. The library is that of `src/`.
 */
export async function runBlock (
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
