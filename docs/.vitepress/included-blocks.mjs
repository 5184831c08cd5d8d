import { readFileSync } from 'node:fs'

const MARKER = /^<!-- block: (\S+) (\S+) from (.+) -->$/gm

/**
 * A markdown-it plugin that replaces `<!-- block: PAGE NAME from TEXT -->` with the named code
 * block of that page, starting at TEXT. So the home page shows code that the tests run.
 */
export function includeBlocks (markdown) {
  markdown.core.ruler.before('normalize', 'included-blocks', (state) => {
    state.src = state.src.replace(MARKER, (marker, page, name, start) => {
      const text = readFileSync(new URL(`../${page}`, import.meta.url), 'utf8')
      const [code = ''] = text.split(`[${name}]\n`)[1]?.split('```') ?? []
      if (!code.includes(start)) throw new Error(`There is no such block: ${marker}`)
      return `\`\`\`ts\n${code.slice(code.indexOf(start))}\`\`\``
    })
  })
}
