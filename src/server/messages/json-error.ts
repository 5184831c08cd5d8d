/** The number of characters that V8 quotes before the offending one. */
const QUOTED_BEFORE = 10

const QUOTING_ERROR = /^(Unexpected token '.+?'), (\.{3})?"(.*)"(?:\.{3})? is not valid JSON$/su

/**
 * Replaces a JSON syntax error that quotes the input with one that states the position. V8 quotes
 * the text around some errors, and what a client sends must not reach the log. Other errors are
 * returned unchanged.
 */
export function redactSyntaxError (error: unknown, text: string): unknown {
  try {
    if (!(error instanceof SyntaxError)) return error
    const [, problem, ellipsis, quoted = ''] = QUOTING_ERROR.exec(error.message) ?? []
    if (problem === undefined) return error
    // Without a leading ellipsis, the quote starts at the beginning of the text.
    const position = ellipsis === undefined
      ? findUnexpectedToken(quoted)
      : text.indexOf(quoted) + QUOTED_BEFORE
    return new SyntaxError(`${problem} in JSON at position ${position}`)
  } catch {
    // A codec can throw anything, including a value that throws when it is inspected.
    return error
  }
}

/** Finds the offending character by parsing ever longer prefixes. The text is a short quote. */
function findUnexpectedToken (text: string): number {
  for (let position = 0; position < text.length; position++) {
    try {
      JSON.parse(text.slice(0, position + 1))
    } catch (error) {
      if ((error as Error).message.startsWith('Unexpected token')) return position
    }
  }
  return -1
}
