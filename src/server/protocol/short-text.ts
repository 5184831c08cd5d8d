/**
 * Undocumented Buffer methods that `toString` and `write` call after validating their arguments.
 * For short strings, that validation takes as long as the conversion itself.
 */
interface UncheckedBuffer {
  latin1Slice? (from: number, to: number): string
  utf8Write? (text: string, at: number): number
}

const { latin1Slice, utf8Write } = Buffer.prototype as UncheckedBuffer

/** Decodes bytes that are known to be ASCII. */
export function readAscii (bytes: Buffer, from: number, to: number): string {
  return latin1Slice === undefined
    ? bytes.toString('latin1', from, to)
    : latin1Slice.call(bytes, from, to)
}

/** Writes a string as UTF-8 and returns its byte length. The caller must ensure that it fits. */
export function writeUtf8 (bytes: Buffer, text: string, at: number): number {
  return utf8Write === undefined ? bytes.write(text, at) : utf8Write.call(bytes, text, at)
}
