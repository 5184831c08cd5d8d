// The documents for maintainers, and the comments of the source, name only files that exist.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import t from 'tap'
import { ROOT } from '../helpers/manual/pages.ts'

/** Such as plugin/route.ts, but not the end of a pattern or of a package's path. */
const FILE = /(?<![\w./@*-])(?:\.\.\/)*[\w-][\w./-]*\.tsx?(?![\w*])/g
/** In backticks, such as `../transport/`. */
const FOLDER = /(?<=`)(?:\.\.\/)*(?:[\w-]+\/)+(?=`)/g
/** The build creates these. */
const GENERATED = /^dist\/|\.d\.ts$/

const sources = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
  .map((name) => `src/${name.replaceAll('\\', '/')}`)

void t.test('each source path in the documents for maintainers exists', async (t) => {
  const readmes = sources.filter((file) => file.endsWith('.md'))
  const documents = ['CONTRIBUTING.md', 'RELEASING.md', ...readmes]
  t.ok(documents.length > 20, 'documents are found')
  t.strictSame(documents.flatMap((file) => findMissing(file, read(file))), [])
})

void t.test('each source path in a comment of src exists', async (t) => {
  const missing = sources.filter((file) => file.endsWith('.ts')).flatMap((file) => {
    const comments = read(file).match(/^\s*(\/\/|\/?\*).*$/gm) ?? []
    return findMissing(file, comments.join('\n'))
  })
  t.strictSame(missing, [])
})

void t.test('the search reports a file that has moved, and a missing folder', async (t) => {
  const text = 'See `plugin.ts`, `drain.ts`, shutdown/drain.ts, `../upgrade/` and `closing/`.'
  t.strictSame(findMissing('src/server/plugin/README.md', text), [
    'src/server/plugin/README.md: drain.ts', 'src/server/plugin/README.md: closing/'
  ])
})

function read (file: string): string {
  return readFileSync(join(ROOT, file), 'utf8')
}

/** A path starts at the folder of its file, at a folder above that, or at `src/server`. */
function findMissing (file: string, text: string): string[] {
  const bases = ['src/server']
  for (let base = file; base !== '.';) bases.push(base = posix.dirname(base))
  return [...new Set([...text.match(FILE) ?? [], ...text.match(FOLDER) ?? []])]
    .filter((path) => !GENERATED.test(path))
    .filter((path) => !bases.some((base) => existsSync(join(ROOT, base, path))))
    .map((path) => `${file}: ${path}`)
}
