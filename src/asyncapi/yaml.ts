/** Strings that need quotes: YAML 1.1 reads `yes` as a boolean, some parsers `e1` as a number. */
const AMBIGUOUS = /^(?:true|false|null|yes|no|on|off|y|n|e[+-]?\d+)$/i
/** Strings that are safe without quotes. */
const PLAIN = /^[A-Za-z/][A-Za-z0-9_./{}()'+-]*(?: [A-Za-z0-9_./{}()'+-]+)*$/

const UNPRINTABLE =
  // eslint-disable-next-line no-control-regex -- control characters have to be escaped
  /[\u0000-\u0008\u000B-\u001F\u007F-\u009F\u2028\u2029\uFEFF\uFFFE\uFFFF]/g
/** YAML 1.2.2 §7.4.2: an implicit key has at most 1,024 characters. */
const MAX_KEY_LENGTH = 1000

/** Serializes JSON data as block-style YAML, which parsers of versions 1.1 and 1.2 read alike. */
export function toYaml (value: unknown): string {
  return `${write(value, '').trimStart()}\n`
}

/** Returns what follows a `key:` or a `-`, including the leading space or line break. */
function write (value: unknown, indent: string): string {
  if (Array.isArray(value)) return value.length === 0 ? ' []' : writeList(value, indent)
  if (typeof value === 'object' && value !== null) {
    const entries = Object.entries(value).filter(([, item]) => item !== undefined)
    return entries.length === 0 ? ' {}' : writeMap(entries, indent)
  }
  // A top-level string is not indented, so one of its lines could be read as a document marker such
  // as `---`. It therefore stays on one line.
  if (typeof value === 'string') return ` ${writeString(value, indent || undefined)}`
  // YAML 1.1 reads `1e-7` as a string.
  return ` ${String(value).replace(/^(-?\d)e/, '$1.0e')}`
}

function writeList (items: readonly unknown[], indent: string): string {
  return items.map((item) => {
    const text = write(item, `${indent}  `)
    // The first line of a block follows the dash.
    return `\n${indent}-${text.startsWith('\n') ? ` ${text.trimStart()}` : text}`
  }).join('')
}

function writeMap (entries: ReadonlyArray<[string, unknown]>, indent: string): string {
  return entries.map(([key, item]) => {
    const name = writeString(key, undefined)
    const text = write(item, `${indent}  `)
    return name.length > MAX_KEY_LENGTH
      ? `\n${indent}? ${name}\n${indent}:${text}`
      : `\n${indent}${name}:${text}`
  }).join('')
}

/** Writes a string. Without an indent it stays on one line. */
function writeString (given: string, indent: string | undefined): string {
  // Parsers reject an escaped unpaired surrogate.
  const text = given.toWellFormed()
  if (PLAIN.test(text) && !AMBIGUOUS.test(text)) return text
  if (indent !== undefined && isBlock(text)) return `|-\n${text.replace(/^(?=.)/gm, indent)}`
  return JSON.stringify(text).replace(UNPRINTABLE, (character) =>
    `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** True if a string can be written as a literal block (`|-`). */
function isBlock (text: string): boolean {
  return (
    text.includes('\n') && /^\S/.test(text) && !text.endsWith('\n') && text.search(UNPRINTABLE) < 0
  )
}
