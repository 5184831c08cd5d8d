export type Listener = (message: unknown) => unknown

/** Listeners by key, such as the value of the `event` field. */
export class Listeners {
  readonly #byKey = new Map<unknown, Set<Listener>>()

  /** Returns a function that removes the listener. One that is added twice is called twice. */
  add (key: unknown, listener: Listener): () => void {
    const listeners = this.#byKey.get(key) ?? new Set()
    const registration: Listener = (message) => listener(message)
    listeners.add(registration)
    this.#byKey.set(key, listeners)
    return () => {
      if (listeners.delete(registration) && listeners.size === 0) this.#byKey.delete(key)
    }
  }

  /** Returns the listeners, oldest first. It is a copy, because they may add or remove some. */
  get (key: unknown): Listener[] {
    return [...this.#byKey.get(key) ?? []]
  }
}
