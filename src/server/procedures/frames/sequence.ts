import { SEQUENCE_PATTERN, type CallSequence } from '../../../wire/procedure.ts'
import { Mismatch } from '../../schemas/check.ts'

const INVALID_SEQUENCE = new Mismatch(
  'message/sequence must be a string such as "k3x9:7": a sender of 1 to 64 ASCII letters, ' +
  'digits, _ or -, a colon, and a number of 1 to 15 digits'
)

/** Parses the `sequence` of a call. Returns undefined if the call has none. */
export function readSequence (value: unknown): CallSequence | Mismatch | undefined {
  if (value === undefined) return undefined
  const match = typeof value === 'string' ? SEQUENCE_PATTERN.exec(value) : null
  if (match === null) return INVALID_SEQUENCE
  return { sender: match[1] as string, number: Number(match[2]) }
}
