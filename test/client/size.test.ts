import { join } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { BUNDLES, measure } from '../../scripts/size.ts'

void t.test('connect stays below 13,000 bytes gzipped', async (t) => {
  const bytes = measure(BUNDLES['connect and send'])
  t.ok(bytes < 13_000, `${bytes} bytes`)
})

void t.test('a bundler leaves out the functions that are not imported', async (t) => {
  const wholeBytes = measure(BUNDLES['whole client'])
  const bytes = measure(BUNDLES['connect and send'])
  t.ok(bytes < wholeBytes - 400, `${bytes} of ${wholeBytes} bytes`)
})

/** For each function, a string that only its code contains. */
const MARKERS = {
  createApi: 'createApi needs a client',
  joinRoom: 'onInterrupt',
  readStream: '$ack',
  queryOf: 'queryKey',
  isDeclaredError: '"isDeclaredError"'
}

/** Returns the functions whose code is in a bundle of the built client with these imports. */
function bundledWith (...imports: string[]): string[] {
  const names = ['connect', ...imports].join(', ')
  const contents = `import { ${names} } from 'fastify-websock/client'\nconsole.log(${names})`
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: join(import.meta.dirname, '../..') },
    bundle: true,
    minify: true,
    write: false
  })
  const code = outputFiles[0]?.text ?? ''
  return Object.entries(MARKERS).filter(([, text]) => code.includes(text)).map(([name]) => name)
}

void t.test('a bundler includes only the functions for procedures that are imported', async (t) => {
  t.strictSame(bundledWith(), [])
  for (const name of Object.keys(MARKERS)) t.strictSame(bundledWith(name), [name])
})
