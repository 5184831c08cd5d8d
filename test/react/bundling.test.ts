// The built entry, as bundlers and Node load it.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { loadBuilt } from '../helpers/built.ts'

const ROOT = join(import.meta.dirname, '../..')
const HOOKS = ['useJoin', 'useRefetchOn', 'useStatus', 'useStream']

/** Bundles an app that uses `connect` and these hooks. */
function bundle (hooks: string[]): { code: string, files: string[] } {
  const contents = `
    export { connect } from 'fastify-websock/client'
    export { ${hooks.join()} } from 'fastify-websock/react'
  `
  const { outputFiles, metafile } = buildSync({
    absWorkingDir: ROOT,
    stdin: { contents, resolveDir: ROOT },
    external: ['react'],
    bundle: true,
    format: 'esm',
    metafile: true,
    write: false
  })
  return { code: outputFiles[0]!.text, files: Object.keys(metafile.inputs).sort() }
}

void t.test('both builds export the hooks, and begin with the client directive', async (t) => {
  t.strictSame(Object.keys(loadBuilt('fastify-websock/react')).sort(), HOOKS)
  for (const file of ['index.js', 'index.mjs']) {
    const code = readFileSync(join(ROOT, 'dist/react', file), 'utf8')
    t.match(code, /^("use strict";\s+)?["']use client["'];/, file)
  }
})

void t.test('an app bundles the client once', async (t) => {
  t.strictSame(bundle(HOOKS).files, ['<stdin>', 'dist/client/index.mjs', 'dist/react/index.mjs'])
})

void t.test('a bundler drops the other hooks, and the parts of the client they use', async (t) => {
  const parts = [...HOOKS, 'joinRoom', 'readStream']
  const partsFor = (hook: string): string[] => {
    const { code } = bundle([hook])
    return parts.filter((name) => code.includes(`function ${name}(`))
  }
  t.strictSame(partsFor('useStatus'), ['useStatus'])
  t.strictSame(partsFor('useJoin'), ['useJoin', 'joinRoom'])
  t.strictSame(partsFor('useRefetchOn'), ['useRefetchOn', 'joinRoom'])
  t.strictSame(partsFor('useStream'), ['useStream', 'readStream'])
})
