import { readFileSync } from 'node:fs'

const MARKER = /^<!-- block: (\S+) (\S+) from (.+) -->$/gm
const BLOCK = /^```(\w+)(?: \[(.+)\])?.*\n([^]*?)^```$/gm

/**
 * A markdown-it plugin that replaces `<!-- block: PAGE NAME from TEXT -->` with the named code
 * block of that page, starting at TEXT. So the home page shows code that the tests run. A block
 * without a name goes by its language, such as `sh`.
 */
export function includeBlocks (markdown) {
  markdown.core.ruler.before('normalize', 'included-blocks', (state) => {
    state.src = state.src.replace(MARKER, (marker, page, name, start) => {
      const text = readFileSync(new URL(`../${page}`, import.meta.url), 'utf8')
      const block = blocksOf(text)
        .find((block) => block.name === name && block.code.includes(start))
      if (block === undefined) throw new Error(`There is no such block: ${marker}`)
      const { language, code } = block
      return `\`\`\`${language}\n${code.slice(code.indexOf(start))}\`\`\``
    })
  })
}

function blocksOf (text) {
  return [...text.matchAll(BLOCK)]
    .map(([, language, name = language, code]) => ({ language, name, code }))
}
