import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import t from 'tap'
import { INTERNAL_MEMBERS } from '../../rolldown.config.ts'
import { BUNDLES, measure } from '../../scripts/size.ts'

const SOURCE = join(import.meta.dirname, '../../src')

void t.test('connect stays below 12,500 bytes gzipped', async (t) => {
  const bytes = measure(BUNDLES['connect and send'])
  t.ok(bytes < 12_500, `${bytes} bytes`)
})

void t.test('the build shortens no name that other code relies on', async (t) => {
  const folders = ['wire', 'react', 'client/calls', 'client/polling', 'client/tanstack']
  const builtIns = fileURLToPath(new URL('.', import.meta.resolve('typescript')))
  const files = [
    ...folders.flatMap((folder) => listFiles(join(SOURCE, folder), /\.ts$/)),
    ...listFiles(join(SOURCE, 'client'), /^(client-error|internals|types)\.ts$/),
    ...listFiles(builtIns, /^lib\.(dom|es5|es20.*)\.d\.ts$/)
  ]
  const names = new Set(files.flatMap((file) =>
    readFileSync(file, 'utf8').replace(/\/\*.*?\*\/|\/\/[^\n]*/gs, '').match(/(?<!#)\b\w+/g) ?? []))

  t.ok(names.has('onDrop') && names.has('readyState') && names.has('lastIndexOf'))
  t.strictSame(INTERNAL_MEMBERS.filter((name) => names.has(name)), [])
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

function listFiles (folder: string, pattern: RegExp): string[] {
  return readdirSync(folder).filter((name) => pattern.test(name)).map((name) => join(folder, name))
}
