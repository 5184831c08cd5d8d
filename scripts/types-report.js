// Writes the public types of all entries to test/released/types.txt, so that every change to them
// shows in review: `npm run types:report`. With `--check`, it fails if the report is out of date.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateDtsBundle } from 'dts-bundle-generator'
import ts from 'typescript'
import manifest from '../package.json' with { type: 'json' }

const ROOT = join(import.meta.dirname, '..')
const REPORT = join(ROOT, 'test/released/types.txt')

const report = withoutComments(bundleDeclarations())
if (!process.argv.includes('--check')) {
  writeFileSync(REPORT, report)
} else if (readFileSync(REPORT, 'utf8') !== report) {
  console.error('The public types have changed. Run `npm run types:report`, and review the diff.')
  process.exitCode = 1
}

/** Bundles the declarations in `dist`. Each entry becomes a namespace that lists its exports. */
function bundleDeclarations () {
  const folder = mkdtempSync(join(tmpdir(), 'fastify-websock-types-'))
  try {
    const filePath = join(folder, 'entries.d.ts')
    writeFileSync(filePath, Object.entries(manifest.exports).flatMap(reexport).join('\n'))
    const output = { noBanner: true, inlineDeclareExternals: true, exportReferencedTypes: false }
    const options = { preferredConfigPath: join(ROOT, 'tsconfig.build.json') }
    return generateDtsBundle([{ filePath, output }], options)[0]
  } finally {
    rmSync(folder, { recursive: true })
  }
}

function reexport ([subpath, target]) {
  const types = target.types ?? target.default?.types
  if (types === undefined) return []
  const name = subpath.replace('.', 'entry').replaceAll('/', '_')
  // entry.d.ts is generated from index.d.ts, and adds only the CommonJS form.
  const path = join(ROOT, types.replace('entry.d.ts', 'index.d.ts').replace('.d.ts', '.js'))
  return [`export * as ${name} from ${JSON.stringify(path)}`]
}

function withoutComments (declarations) {
  const source = ts.createSourceFile('bundle.d.ts', declarations, ts.ScriptTarget.Latest)
  return ts.createPrinter({ removeComments: true }).printFile(source)
}
