import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { extname } from 'node:path'

// The manual links to pages outside of docs/, which VitePress does not read. So they are copied to
// docs/repository/ while the site is built.

const ROOT = new URL('../../', import.meta.url)
const COPIES = new URL('../repository/', import.meta.url)
const RECIPES = 'example/recipes/'
/** It names removed APIs, which would mislead a search. */
const CHANGELOG = 'CHANGELOG.md'
const NOT_SEARCHED = '---\nsearch: false\n---\n\n'
const SOURCE_FILE = /\.(ts|yml)$/
const SOURCE_LINK = /\]\((\/repository\/[^)]+\.(?:ts|yml))\)/g

export function copyRepositoryPages () {
  const names = readdirSync(new URL(RECIPES, ROOT))
  const recipes = names
    .filter((name) => name.endsWith('.md') && name !== 'README.md')
    .map((name) => RECIPES + name)
  mkdirSync(new URL(RECIPES, COPIES), { recursive: true })
  for (const page of [CHANGELOG, 'SECURITY.md', ...recipes]) {
    const text = read(page)
      .replace(/\]\((\.\.\/)*docs\//g, '](/')
      .replace(/^The code is in \[(.+\.ts)\]\(.+\)\.$/gm, (_line, name) => showRecipe(name))
    const frontmatter = page === CHANGELOG ? NOT_SEARCHED : ''
    writeFileSync(new URL(page, COPIES), frontmatter + text)
  }
  for (const name of names.filter((name) => SOURCE_FILE.test(name))) {
    const text = `${NOT_SEARCHED}# ${name}\n\n${showRecipe(name)}\n`
    writeFileSync(new URL(pageOfSource(RECIPES + name), COPIES), text)
  }
}

export function removeRepositoryPages () {
  rmSync(COPIES, { recursive: true, force: true })
}

/** A markdown-it plugin that points the manual's links to the copies. */
export function linkRepositoryPages (markdown) {
  markdown.core.ruler.before('normalize', 'repository-pages', (state) => {
    state.src = state.src
      .replaceAll('](../../', '](/repository/')
      .replaceAll(`](../${RECIPES}`, `](/repository/${RECIPES}`)
      .replaceAll(`](../${CHANGELOG}`, `](/repository/${CHANGELOG}`)
      .replace(SOURCE_LINK, (_link, path) => `](${pageOfSource(path)})`)
  })
}

/** The name has no second extension, because VitePress would take the link for a download. */
function pageOfSource (path) {
  return path.replace(SOURCE_FILE, '-$1.md')
}

/** The site has no source files, so it shows the code that a recipe links to. */
function showRecipe (name) {
  const language = extname(name).slice(1)
  return `This is \`${RECIPES}${name}\`:\n\n\`\`\`${language}\n${read(RECIPES + name)}\`\`\``
}

function read (path) {
  return readFileSync(new URL(path, ROOT), 'utf8')
}
