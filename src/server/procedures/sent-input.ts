import { REF_DIGITS } from '../../wire/procedure.ts'
import type { InputFrame } from './compiled.ts'
import type { ParsedCall } from './parse.ts'

/** A registered symbol, so that a `call` also works with another copy of this package. */
export const READ_SENT_INPUT: unique symbol = Symbol.for('fastify-websock.readSentInput')

/** What `writeOnce` needs from the `call` of a mutation, in addition to its public members. */
export interface WithSentInput {
  /**
   * Decodes the call again, because the validator or the handler may have changed the first copy.
   * Returns undefined if no other call can have its ref.
   */
  [READ_SENT_INPUT] (): InputFrame | undefined
}

/** False for the library's client, unless the app has passed a `ref`. Its own refs are random. */
export function mayReuseRef ({ header: { ref }, key, sequence }: ParsedCall): boolean {
  const isRandom = sequence !== undefined && typeof ref === 'string' && ref.length === REF_DIGITS
  return key !== undefined || !isRandom
}
