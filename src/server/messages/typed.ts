declare const kType: unique symbol

/** A placeholder for a schema that only carries a TypeScript type. Created by {@link typed}. */
export class TypeToken<out T> {
  declare readonly [kType]: T
}

/**
 * Declares a TypeScript type in place of a schema.
 *
 * Nothing is validated or stripped at run time. Used for `receive`, it lets the client send
 * anything that the codec can decode.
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
