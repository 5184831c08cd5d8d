import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'

const { BUNDLES, measure } = require('../../scripts/size.js') as {
  readonly BUNDLES: Readonly<Record<string, string>>
  readonly measure: (contents: string) => number
}
const { INTERNAL_MEMBERS } = require('../../scripts/write-client.js') as {
  readonly INTERNAL_MEMBERS: readonly string[]
}

const SOURCE = join(__dirname, '../../src')

void t.test('connect stays below 12,500 bytes gzipped', async (t) => {
  const bytes = measure(BUNDLES['connect and send'] as string)
  t.ok(bytes < 12_500, `${bytes} bytes`)
})

void t.test('the build shortens no name that other code relies on', async (t) => {
  const folders = ['wire', 'react', 'client/calls', 'client/polling', 'client/tanstack']
  const builtIns = dirname(require.resolve('typescript'))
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
  const wholeBytes = measure(BUNDLES['whole client'] as string)
  const bytes = measure(BUNDLES['connect and send'] as string)
  t.ok(bytes < wholeBytes - 400, `${bytes} of ${wholeBytes} bytes`)
})

function listFiles (folder: string, pattern: RegExp): string[] {
  return readdirSync(folder).filter((name) => pattern.test(name)).map((name) => join(folder, name))
}
