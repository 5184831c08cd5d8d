// Generates the option lists of the manual from the docblocks of the options' interfaces.
// The page shows only the first paragraph of each docblock, and editors show the rest.
//
// A list is written between `<!-- options: FILE INTERFACE … -->` and `<!-- end -->`.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

const ROOT = join(import.meta.dirname, '..')
export const PAGES = ['docs/reference/options.md']
const LIST = /(<!-- options: (\S+) (.+) -->\n)[^]*?(<!-- end -->)/g
/** A reference to the manual in a docblock, such as `docs/guides/codecs.md#raw-frames`. */
const PAGE_REFERENCE = /docs\/([\w/-]+\.md)(#[\w-]+)?/g

interface Described {
  readonly name: string
  readonly type: string
  readonly byDefault: string
  readonly effect: string
}

if (import.meta.main) {
  for (const page of PAGES) writeFileSync(join(ROOT, page), fillIn(page))
}

/** Returns the text of a page with its lists regenerated. */
export function fillIn (page: string): string {
  const text = readFileSync(join(ROOT, page), 'utf8')
  return text.replace(LIST, (_, begin: string, file: string, interfaces: string, end: string) => {
    const options = interfaces.split(' ').flatMap((name) => readOptions(file, name))
    const list = options.map(formatSection).join('\n\n')
    return `${begin}\n${list}\n\n${end}`
  })
}

function formatSection ({ name, type, byDefault, effect }: Described): string {
  const sentences = linkPages(effect).replace(/\. (?=[A-Z`])/g, '.\n')
  return `### \`${name}\`\n\nType: \`${type}\`. Default: ${byDefault}.\n\n${sentences}`
}

/** Turns references to the manual into links that show the page's title. */
function linkPages (text: string): string {
  return text.replace(PAGE_REFERENCE, (_, page, anchor = '') => {
    const [, title] = /^# (.+)/.exec(readFileSync(join(ROOT, 'docs', page), 'utf8'))!
    return `[${title}](../${page}${anchor})`
  })
}

/**
 * Returns the options of an interface. An option whose type is another interface is followed by
 * that interface's options: `drain`, `drain.timeoutMs`.
 */
export function readOptions (file: string, interfaceName: string, prefix = ''): Described[] {
  const text = readFileSync(join(ROOT, file), 'utf8')
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.ES2022, true)
  const interfaces = source.statements.filter(ts.isInterfaceDeclaration)
  const { members } = interfaces.find(({ name }) => name.text === interfaceName)!
  const optional = members.filter(ts.isPropertySignature)
    .filter(({ questionToken }) => questionToken !== undefined)
  return optional.flatMap((member) => {
    const name = prefix + member.name.getText(source)
    const type = member.type!.getText(source)
    const nested = interfaces.find((other) => type.includes(other.name.text))
    return [
      describe(name, type, ts.getJSDocCommentsAndTags(member).find(ts.isJSDoc)),
      ...nested === undefined ? [] : readOptions(file, nested.name.text, `${name}.`)
    ]
  })
}

function describe (name: string, type: string, docblock: ts.JSDoc | undefined): Described {
  const [summary = ''] = (ts.getTextOfJSDocComment(docblock?.comment) ?? '').split(/\n\s*\n/)
  const text = summary.replace(/\s+/g, ' ').trim()
  const [, effect = '', byDefault] = /^(.*) Default (.*)\.$/.exec(text) ?? []
  if (byDefault === undefined) {
    throw new Error(`${name}: the first paragraph of the docblock must end with "Default …."`)
  }
  return { name, type: type.replaceAll('readonly ', ''), byDefault, effect }
}
