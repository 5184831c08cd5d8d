import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'

const PAGE = { 'icon.svg': 'icon', 'index.html': 'page', 'main.mjs': 'code', 'style.css': 'style' }
const STRAY = { '.DS_Store': '', '._main.mjs': '', 'Thumbs.db': '', 'main.mjs~': '' }

const read = (path: string): string => readFileSync(join(__dirname, '../..', path), 'utf8')

void t.test('the page omits what file managers and editors leave in its folder', async (t) => {
  const checkout = t.testdir({
    scripts: { 'write-page.js': read('scripts/write-page.js') },
    src: {
      asyncapi: { 'page-files.ts': read('src/asyncapi/page-files.ts'), page: { ...PAGE, ...STRAY } }
    },
    dist: { asyncapi: {} }
  })
  execFileSync(process.execPath, [join(checkout, 'scripts/write-page.js')])
  for (const path of ['src/asyncapi/page-files.ts', 'dist/asyncapi/page-files.js']) {
    const { readPageFiles } = require(join(checkout, path))
    t.strictSame(Object.fromEntries(readPageFiles()), PAGE, path)
  }
})
