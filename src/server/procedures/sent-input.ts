/** A registered symbol, so that a `call` also works with another copy of this package. */
export const READ_SENT_INPUT: unique symbol = Symbol.for('fastify-websock.readSentInput')

/** What `writeOnce` needs from the `call` of a mutation, in addition to its public members. */
export interface WithSentInput {
  /** Decodes the input again. The validator or the handler may have changed the first copy. */
  [READ_SENT_INPUT] (): unknown
}
