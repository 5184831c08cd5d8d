import type { DecodedValid, CallHeader } from '../connection/receiving/decoded.ts'
import { Mismatch, type Check } from '../schemas/check.ts'

/** A message that has failed validation. With a header, its client awaits a reply. */
export interface Mismatched {
  readonly type: 'mismatch'
  readonly mismatch: Mismatch
  readonly header: CallHeader | undefined
}

export type ParsedNow = DecodedValid | Mismatched

/** A call whose input is being validated asynchronously. */
interface Pending {
  readonly type: 'pending'
  /** It never rejects. */
  readonly parsed: Promise<ParsedNow>
}

export type Parsed = ParsedNow | Pending

/** Validates what a codec has decoded, and tells which kind of message it is. */
export type Parse = (decoded: unknown) => Parsed

/** Builds the parser of the messages that are no calls. `check` is that of `receive`. */
export function buildParse (check: Check): Parse {
  return (decoded) => {
    const message = check(decoded)
    return message instanceof Mismatch ? mismatched(message) : { type: 'message', message }
  }
}

export function mismatched (mismatch: Mismatch, header?: CallHeader): Mismatched {
  return { type: 'mismatch', mismatch, header }
}
