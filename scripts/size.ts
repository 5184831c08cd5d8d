// `npm run size` prints the size of what browsers load: the client, minified and gzipped, and the
// AsyncAPI page, each file gzipped separately.
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { buildSync } from 'esbuild'
import { readPageFiles } from '../src/asyncapi/page-files.ts'

const root = join(import.meta.dirname, '..')
export const BUNDLES = {
  'whole client': "export * from 'fastify-websock/client'",
  'connect and send':
    "import { connect } from 'fastify-websock/client'\nconnect('ws://localhost').send({})"
}

/** The size in bytes of a bundle, minified and gzipped. */
export function measure (contents: string): number {
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: root },
    bundle: true,
    format: 'esm',
    target: 'es2022',
    minify: true,
    write: false
  })
  return gzipSync(outputFiles[0]!.contents, { level: 9 }).length
}

if (import.meta.main) {
  for (const [name, contents] of Object.entries(BUNDLES)) {
    console.log(`${name}: ${measure(contents)} bytes gzipped`)
  }
  const sizes = [...readPageFiles().values()].map((text) => gzipSync(text).length)
  console.log(`asyncapi page: ${sizes.reduce((sum, size) => sum + size)} bytes gzipped`)
}
