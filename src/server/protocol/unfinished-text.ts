import { isUtf8 } from 'node:buffer'

/**
 * Validates UTF-8 that may end in the middle of a character. Returns the byte length of the
 * complete characters, or -1 if no further bytes could make the text valid.
 */
export function checkUnfinishedText (bytes: Buffer): number {
  if (isUtf8(bytes)) return bytes.length
  // Find the start of the last character. If it is incomplete, it has at most three bytes.
  let at = bytes.length - 1
  while (at > 0 && at > bytes.length - 3 && isContinuation(bytes[at] as number)) at--
  const isValid = isIncompleteCharacter(bytes.subarray(at)) && isUtf8(bytes.subarray(0, at))
  return isValid ? at : -1
}

/**
 * Returns true if one to three more bytes can complete the character. Continuation bytes range from
 * 0x80 to 0xBF. Some lead bytes allow only part of that range, but always one of its ends.
 */
function isIncompleteCharacter (character: Buffer): boolean {
  return [0x80, 0xbf].some((next) => [1, 2, 3].some((missing) =>
    isUtf8(Buffer.concat([character, Buffer.alloc(missing, next)]))))
}

function isContinuation (byte: number): boolean { return (byte & 0xc0) === 0x80 }
