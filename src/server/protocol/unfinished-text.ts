import { isUtf8 } from 'node:buffer'
import { copyUnpooled } from '../values/bytes.ts'

const EMPTY: Buffer = Buffer.alloc(0)

/**
 * Validates the next piece of a UTF-8 text, which may begin and end in the middle of a character.
 * Returns 'invalid' if no further bytes could make the text valid. Otherwise it returns the bytes
 * of an incomplete last character, if any, to be passed as `unfinished` with the next piece.
 */
export function continueText (piece: Buffer, unfinished = EMPTY): Buffer | 'invalid' {
  const lead = unfinished[0]
  if (lead === undefined) return findUnfinishedCharacter(piece)
  const missing = characterBytes(lead) - unfinished.length
  const rest = findUnfinishedCharacter(Buffer.concat([unfinished, piece.subarray(0, missing)]))
  if (rest === 'invalid' || rest.length > 0) return rest
  return findUnfinishedCharacter(piece.subarray(missing))
}

/** Like `continueText`, for bytes that begin with a character. */
function findUnfinishedCharacter (bytes: Buffer): Buffer | 'invalid' {
  if (isUtf8(bytes)) return EMPTY
  // Find the start of the last character. If it is incomplete, it has at most three bytes.
  let at = bytes.length - 1
  while (at > 0 && at > bytes.length - 3 && isContinuation(bytes[at] as number)) at--
  const isValid = isIncompleteCharacter(bytes.subarray(at)) && isUtf8(bytes.subarray(0, at))
  return isValid ? copyUnpooled(bytes.subarray(at)) : 'invalid'
}

/** Returns the length of the multibyte character that begins with this byte. */
function characterBytes (lead: number): number {
  if (lead < 0xe0) return 2
  return lead < 0xf0 ? 3 : 4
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
