import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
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

function listFiles (folder: string, pattern: RegExp): string[] {
  return readdirSync(folder).filter((name) => pattern.test(name)).map((name) => join(folder, name))
}
