import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { linksOf, PACKED_PAGES, readPage, RECIPES, ROOT } from '../helpers/manual/pages.ts'

void t.test('links lead to existing files and headings', async (t) => {
  const pages = [...PACKED_PAGES, 'CONTRIBUTING.md', 'RELEASING.md']
  const broken = pages.flatMap((page) => linksOf(page)
    .filter(({ path, anchor }) => !exists(path, anchor))
    .map(({ path, anchor }) => `${page}: ${path}#${anchor}`))
  t.strictSame(broken, [])
})

void t.test('links also work in the installed package', async (t) => {
  const isAllowed = (path: string): boolean =>
    PACKED_PAGES.includes(path) || path.startsWith(RECIPES) || path === 'LICENSE' ||
    path.startsWith('docs/images/')
  const outside = PACKED_PAGES.flatMap((page) => linksOf(page)
    .filter(({ path }) => !isAllowed(path))
    .map(({ path }) => `${page}: ${path}`))
  t.strictSame(outside, [], 'name other files in backticks, without a link')
})

void t.test('the table of contents lists every page', async (t) => {
  // Only the rows of its tables reach the sidebar.
  const rows = readPage('docs/index.md').matchAll(/^\| \[.+?\]\((.+?)\)/gm)
  const listed = Array.from(rows, ([, path]) => `docs/${path}`)
  const pages = PACKED_PAGES.filter((page) => /^docs\/.+\//.test(page))
  t.ok(pages.length > 30)
  t.strictSame(pages.filter((page) => !listed.includes(page)), [])
})

void t.test('the manual lists every recipe', async (t) => {
  const listed = linksOf('docs/guides/recipes.md').map(({ path }) => path)
  const unlisted = PACKED_PAGES.filter((page) => page.startsWith(RECIPES) && !listed.includes(page))
  t.strictSame(unlisted, [`${RECIPES}/README.md`])
})

void t.test('comments and READMEs refer to existing pages and headings', async (t) => {
  const files = ['src', 'example'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(ts|md)$/.test(name))
      .map((name) => join(folder, name)))
  const references = files.flatMap((file) =>
    [...readPage(file).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
      .map(([, path = '', anchor = '']) => ({ file, path, anchor })))
  t.ok(references.length > 10)
  t.strictSame(references.filter(({ path, anchor }) => !exists(path, anchor)), [])
})

void t.test('every table has exactly one header row', async (t) => {
  const tables = PACKED_PAGES.flatMap((page) =>
    [...readPage(page).matchAll(/(?:^\|.*\n)+/gm)].map(([table]) => ({ page, table })))
  const malformed = tables
    .filter(({ table }) => !/^.*\n\|[ :|-]+\n/.test(table))
    .map(({ page, table }) => `${page}: ${table.split('\n')[0]}`)
  t.ok(tables.length > 50)
  t.strictSame(malformed, [])
})

function exists (path: string, anchor: string): boolean {
  return existsSync(join(ROOT, path)) && (anchor === '' || anchorsOf(path).includes(anchor))
}

/** Returns the anchors that GitHub and the site generate for the headings of a page. */
function anchorsOf (path: string): string[] {
  return [...readPage(path).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    heading.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-'))
}
