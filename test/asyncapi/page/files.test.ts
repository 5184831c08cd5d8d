import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'

const PAGE = { 'icon.svg': 'icon', 'index.html': 'page', 'main.mjs': 'code', 'style.css': 'style' }
const STRAY = { '.DS_Store': '', '._main.mjs': '', 'Thumbs.db': '', 'main.mjs~': '' }

const SOURCE =
  readFileSync(join(import.meta.dirname, '../../../src/asyncapi/page-files.ts'), 'utf8')

// The build embeds what this function returns.
void t.test('the page omits what file managers and editors leave in its folder', async (t) => {
  const folder = t.testdir({ 'page-files.ts': SOURCE, page: { ...PAGE, ...STRAY } })
  const { readPageFiles } = await import(pathToFileURL(join(folder, 'page-files.ts')).href)
  t.strictSame(Object.fromEntries(readPageFiles()), PAGE)
})
