import { SEQUENCE_PATTERN, type CallSequence } from '../../../wire/procedure.ts'
import { Mismatch } from '../../schemas/check.ts'

const INVALID_SEQUENCE = new Mismatch(
  'message/sequence must be a string such as "k3x9:7": a sender of 1 to 64 ASCII letters, ' +
  'digits, _ or -, a colon, and a number of 1 to 15 digits'
)

/** Checks the `sequence` of a call. Returns undefined if the call has none. */
export function readSequence (value: unknown): string | Mismatch | undefined {
  if (value === undefined) return undefined
  return typeof value === 'string' && SEQUENCE_PATTERN.test(value) ? value : INVALID_SEQUENCE
}

/** Parses a sequence that `readSequence` has accepted. */
export function parseSequence (text: string): CallSequence {
  const colonAt = text.indexOf(':')
  return { sender: text.slice(0, colonAt), number: Number(text.slice(colonAt + 1)) }
}
