import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'

// The manual links to pages outside of docs/, which VitePress does not read. So they are copied to
// docs/repository/ while the site is built.

const ROOT = new URL('../../', import.meta.url)
const COPIES = new URL('../repository/', import.meta.url)
const RECIPES = 'example/recipes/'

export function copyRepositoryPages () {
  const recipes = readdirSync(new URL(RECIPES, ROOT))
    .filter((name) => name.endsWith('.md') && name !== 'README.md')
    .map((name) => RECIPES + name)
  mkdirSync(new URL(RECIPES, COPIES), { recursive: true })
  for (const page of ['CHANGELOG.md', 'SECURITY.md', ...recipes]) {
    const text = read(page)
      .replace(/\]\((\.\.\/)*docs\//g, '](/')
      .replace(/^The code is in \[(.+\.ts)\]\(.+\)\.$/gm, (_line, name) => showRecipe(name))
    // The changelog describes earlier versions, which would mislead a search.
    const frontmatter = page === 'CHANGELOG.md' ? '---\nsearch: false\n---\n\n' : ''
    writeFileSync(new URL(page, COPIES), frontmatter + text)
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
  })
}

/** The site has no source files, so it shows the code that a recipe links to. */
function showRecipe (name) {
  return `This is \`${RECIPES}${name}\`:\n\n\`\`\`ts\n${read(RECIPES + name)}\`\`\``
}

function read (path) {
  return readFileSync(new URL(path, ROOT), 'utf8')
}
