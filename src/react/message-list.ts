/**
 * The messages of a stream up to some point, as an immutable value.
 *
 * Copying an array for each message would take quadratic time. So the lists of one stream share an
 * array that only grows, and a list copies its part of it when it is rendered.
 */
export class MessageList {
  readonly #shared: unknown[]
  readonly #length: number
  #copy: unknown[] | undefined

  private constructor (shared: unknown[]) {
    this.#shared = shared
    this.#length = shared.length
  }

  /** Returns a list with one more message. `previous` is the newest list, or else an array. */
  static append (previous: unknown, message: unknown): MessageList {
    const shared = previous instanceof MessageList ? previous.#shared : [...previous as unknown[]]
    shared.push(message)
    return new MessageList(shared)
  }

  /** Returns a list as an array, which is the same each time, and any other value as it is. */
  static unwrap (value: unknown): unknown {
    if (!(value instanceof MessageList)) return value
    return (value.#copy ??= value.#shared.slice(0, value.#length))
  }
}
