const TOKEN = /"(?:[^"\\]+|\\.)*"|[[\]{},:]|[^\s"[\]{},:]+/g
const MAX_BYTES = 4096

const opens = (token) => token === '[' || token === '{'
const closes = (token) => token === ']' || token === '}'

/** Formats the data of a frame: JSON is indented, and binary data is shown in hexadecimal. */
export function show (data) {
  if (typeof data === 'string') return parse(data) === undefined ? data : indent(data)
  const bytes = new Uint8Array(data)
  const digits = Array.from(bytes.subarray(0, MAX_BYTES), (byte) =>
    byte.toString(16).padStart(2, '0')).join(' ')
  return bytes.length > MAX_BYTES ? `${digits} … (${bytes.length} bytes)` : digits
}

/** Returns `{ value }` for valid JSON, and undefined for any other string. */
export function parse (text) {
  try {
    return { value: JSON.parse(text.replace(/^\ufeff/, '')) }
  } catch {
    return undefined
  }
}

/** Adds a field to an object's JSON. It edits the text, because `JSON.parse` rounds numbers. */
export function appendField (json, name, value) {
  const head = json.trimEnd().slice(0, -1).trimEnd()
  const separator = head.endsWith('{') ? '' : ','
  return `${head}${separator}${JSON.stringify(name)}:${JSON.stringify(value)}}`
}

/** Indents JSON by two spaces. It works on tokens, because `JSON.parse` rounds large numbers. */
export function indent (json) {
  const tokens = json.match(TOKEN) ?? []
  let depth = 0
  return tokens.map((token, i) => {
    if (opens(token)) depth++
    if (closes(tokens[i + 1])) depth--
    const breaks = token === ',' || (opens(token) !== closes(tokens[i + 1]))
    return `${token}${token === ':' ? ' ' : ''}${breaks ? `\n${'  '.repeat(depth)}` : ''}`
  }).join('')
}

/** Parses hexadecimal digits. Returns undefined for any other string. */
export function parseBytes (text) {
  const digits = text.replace(/\s+/g, '')
  if (!/^(?:[0-9a-f]{2})*$/i.test(digits)) return undefined
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))
}
