'use strict'

// Generates the option lists of the manual from the docblocks of the options' interfaces.
// The page shows only the first paragraph of each docblock, and editors show the rest.
//
// A list is written between `<!-- options: FILE INTERFACE … -->` and `<!-- end -->`.
const { readFileSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const ts = require('typescript')

const ROOT = join(__dirname, '..')
const PAGES = ['docs/reference/options.md']
const LIST = /(<!-- options: (\S+) (.+) -->\n)[^]*?(<!-- end -->)/g
/** A reference to the manual in a docblock, such as `docs/guides/codecs.md#raw-frames`. */
const PAGE_REFERENCE = /docs\/([\w/-]+\.md)(#[\w-]+)?/g

if (require.main === module) {
  for (const page of PAGES) writeFileSync(join(ROOT, page), fillIn(page))
}

/** Returns the text of a page with its lists regenerated. */
function fillIn (page) {
  const text = readFileSync(join(ROOT, page), 'utf8')
  return text.replace(LIST, (_, begin, file, interfaces, end) => {
    const options = interfaces.split(' ').flatMap((name) => readOptions(file, name))
    const list = options.map(formatSection).join('\n\n')
    return `${begin}\n${list}\n\n${end}`
  })
}

function formatSection ({ name, type, byDefault, effect }) {
  const sentences = linkPages(effect).replace(/\. (?=[A-Z`])/g, '.\n')
  return `### \`${name}\`\n\nType: \`${type}\`. Default: ${byDefault}.\n\n${sentences}`
}

/** Turns references to the manual into links that show the page's title. */
function linkPages (text) {
  return text.replace(PAGE_REFERENCE, (_, page, anchor = '') => {
    const [, title] = /^# (.+)/.exec(readFileSync(join(ROOT, 'docs', page), 'utf8'))
    return `[${title}](../${page}${anchor})`
  })
}

/**
 * Returns the options of an interface. An option whose type is another interface is followed by
 * that interface's options: `drain`, `drain.timeoutMs`.
 */
function readOptions (file, interfaceName, prefix = '') {
  const text = readFileSync(join(ROOT, file), 'utf8')
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.ES2022)
  const interfaces = source.statements.filter(ts.isInterfaceDeclaration)
  const { members } = interfaces.find(({ name }) => name.text === interfaceName)
  const optional = members.filter(({ questionToken }) => questionToken !== undefined)
  return optional.flatMap((member) => {
    const name = prefix + member.name.text
    const type = member.type.getText(source)
    const nested = interfaces.find((other) => type.includes(other.name.text))
    return [
      describe(name, type, member.jsDoc?.[0]),
      ...nested === undefined ? [] : readOptions(file, nested.name.text, `${name}.`)
    ]
  })
}

function describe (name, type, docblock) {
  const [summary] = (ts.getTextOfJSDocComment(docblock?.comment) ?? '').split(/\n\s*\n/)
  const text = summary.replace(/\s+/g, ' ').trim()
  const [, effect, byDefault] = /^(.*) Default (.*)\.$/.exec(text) ?? []
  if (byDefault === undefined) {
    throw new Error(`${name}: the first paragraph of the docblock must end with "Default …."`)
  }
  return { name, type: type.replaceAll('readonly ', ''), byDefault, effect }
}

module.exports = { PAGES, fillIn, readOptions }
