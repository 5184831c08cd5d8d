'use strict'

// Writes the lists of options in the documents from the comments of the options' interfaces.
//
// A list stands between `<!-- options: FILE INTERFACE … -->` and `<!-- end -->`, and has the
// options of these interfaces. `names:` has only the type, the default, and the first words of
// each.
const { readFileSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const ts = require('typescript')

const root = join(__dirname, '..')
const PAGES = ['docs/reference/cheatsheet.md', 'docs/reference/options.md']
const LIST = /(<!-- (options|names): (\S+) (.+) -->\n)[^]*?(<!-- end -->)/g

if (require.main === module) {
  for (const page of PAGES) writeFileSync(join(root, page), fillIn(page))
}

/** The text of a page, with its lists written anew. */
function fillIn (page) {
  const text = readFileSync(join(root, page), 'utf8')
  return text.replace(LIST, (_, begin, kind, file, names, end) => {
    const options = names.split(' ').flatMap((name) => readOptions(file, name))
    const lines = options.map(kind === 'names' ? gist : full)
    return `${begin}\n${lines.join('\n')}\n\n${end}`
  })
}

function full ({ name, byDefault, effect }) {
  return `- **${name}** (${byDefault}): ${effect}`
}

function gist ({ name, type, byDefault, effect }) {
  const [words] = effect.replace(/^(The )?./, (begin) => begin.at(-1).toLowerCase())
    .split(/[.:,](?: |$)/)
  return `- ${name} (${type}${byDefault}): ${words}`
}

/**
 * The options of an interface. An option with an interface of its own is followed by the options of
 * that: `drain`, `drain.timeoutMs`.
 */
function readOptions (file, interfaceName, prefix = '') {
  const text = readFileSync(join(root, file), 'utf8')
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.ES2022)
  const interfaces = source.statements.filter(ts.isInterfaceDeclaration)
  const { members } = interfaces.find(({ name }) => name.text === interfaceName)
  const optional = members.filter(({ questionToken }) => questionToken !== undefined)
  return optional.flatMap((member) => {
    const name = prefix + member.name.text
    const own = interfaces.find((other) => member.type.getText(source).includes(other.name.text))
    return [
      describe(name, member.type.getText(source), member.jsDoc?.[0]),
      ...own === undefined ? [] : readOptions(file, own.name.text, `${name}.`)
    ]
  })
}

function describe (name, type, comment) {
  const textOf = (part) => ts.getTextOfJSDocComment(part)?.replace(/\s+/g, ' ').trim()
  const [, effect, byDefault] = /^(.*) Default (.*)\.$/.exec(textOf(comment?.comment)) ?? []
  if (byDefault === undefined) throw new Error(`${name}: the comment must end with "Default …."`)
  return {
    name: `\`${name}\``,
    // The default shows these two.
    type: /^(number|boolean)$/.test(type) ? '' : `${type.replaceAll('readonly ', '')}, `,
    byDefault,
    effect: effect.replace(/docs\/([\w/-]+\.md(#[\w-]+)?)/g, '[$1](../$1)')
  }
}

module.exports = { PAGES, fillIn, readOptions }
