import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'

export const ROOT = join(import.meta.dirname, '../../..')

/** The folders of the manual. */
export const SECTIONS = ['getting-started', 'guides', 'deployment', 'reference']
  .map((name) => `docs/${name}`)

/** The folder of the recipes and their pages, which the package contains too. */
export const RECIPES = 'example/recipes'

/** The project that the path of the manual explains. The package contains it too. */
export const PRODUCTION_APP = 'example/production'

/** The pages that the package contains, as paths from the root of the repository. */
export const PACKED_PAGES = [
  'README.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'docs/index.md',
  ...[...SECTIONS, RECIPES].flatMap((folder) => readdirSync(join(ROOT, folder))
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name}`))
]

/** Reads a file by its path from the root of the repository. */
export function readPage (path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

/** Returns the cells of the first table under a second-level heading, without its header. */
export function tableUnder (heading: string, page: string): string[][] {
  const [, section = ''] = page.split(`\n## ${heading}\n`)
  const body = section.split('\n## ')[0] ?? ''
  return firstTable(body)
}

/** Returns the cells of the first table in some Markdown, without its header. */
function firstTable (text: string): string[][] {
  const table = /(?:^\|.*\n)+/m.exec(`${text}\n`)?.[0] ?? ''
  return table.trimEnd().split('\n').slice(2).map(cellsOf)
}

function cellsOf (line: string): string[] {
  return line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim())
}

/** Returns the code blocks that have a file name after their language, as in `ts [app.ts]`. */
export function namedBlocksOf (text: string): Array<{ name: string, text: string }> {
  return [...text.matchAll(/^```\w+ \[(.+)\]\n([^]*?)^```$/gm)]
    .map(([, name = '', text = '']) => ({ name, text }))
}

/** Returns the relative links of a page, as paths from the root of the repository. */
export function linksOf (page: string): Array<{ path: string, anchor: string }> {
  const text = readPage(page).replace(/```[^]*?```/g, '').replace(/`[^`\n]*`/g, '')
  return [...text.matchAll(/\]\(([^)\s]+)\)/g)].map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => {
      const [path = '', anchor = ''] = target.split('#')
      return { path: path === '' ? page : posix.join(posix.dirname(page), path), anchor }
    })
}

/** Returns the first code block of a page whose opening line or text contains `marker`. */
export function findCodeBlock (page: string, marker: string): string {
  const blocks = [...readPage(page).matchAll(/^```.*\n([^]*?)^```$/gm)]
  const code = blocks.find(([block]) => block.includes(marker))?.[1]
  if (code === undefined) throw new Error(`${page} has no code block with ${marker}`)
  return code
}
