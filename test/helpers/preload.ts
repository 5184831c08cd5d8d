// tap loads this into each test process, so that a file runs as it does under plain `node`.
import { enableCompileCache, registerHooks } from 'node:module'
import { join } from 'node:path'

/**
 * What tap passes to `--import`, for ts-node, `t.mockImport` and its coverage report. None of them
 * is used. They slow the start, stop `require` from loading TypeScript, and enter child processes.
 */
const TAP_LOADER = /\/@tapjs\/(typescript|mock|processinfo)\/.*\/import\.mjs$/

registerHooks({
  resolve (specifier, context, nextResolve) {
    if (TAP_LOADER.test(specifier)) return { url: 'data:text/javascript,', shortCircuit: true }
    return nextResolve(specifier, context)
  }
})
process.env['NODE_OPTIONS'] = (process.env['NODE_OPTIONS'] ?? '')
  .replace(/"?--import=\S+@tapjs\/processinfo\S+/, '')

// Without the cache, each process strips the types of all of src/ again.
enableCompileCache(join(import.meta.dirname, '../../node_modules/.cache/compile'))
