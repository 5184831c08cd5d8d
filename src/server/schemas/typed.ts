declare const kType: unique symbol
/** A registered symbol, so that a token of another copy of the package is recognized. */
const kTypeToken = Symbol.for('fastify-websock.typed')

/** A placeholder for a schema that only carries a TypeScript type. Created by {@link typed}. */
export class TypeToken<out T> {
  declare readonly [kType]: T
}
// On the prototype, so that `{ ...typed(), type: 'object' }` stays a schema that is validated.
Object.defineProperty(TypeToken.prototype, kTypeToken, { value: true })

export function isTypeToken (schema: unknown): schema is TypeToken<unknown> {
  return (schema as { [kTypeToken]?: unknown } | null | undefined)?.[kTypeToken] === true
}

/**
 * Declares a TypeScript type in place of a schema.
 *
 * Nothing is validated or stripped at run time. Used for `receive` or `input`, it lets the client
 * send anything that the codec can decode.
 *
 * @example
 * schema: {
 *   params: typed<{ room: string }>(),
 *   websocket: { receive: ChatMessage, info: typed<{ kind: 'tick' }>() }
 * }
 */
export function typed<T> (): TypeToken<T> {
  return new TypeToken<T>()
}
