const MAX_ENTRIES = 64

interface Entry<T> {
  /** In ms of `performance.now()`. */
  readonly at: number
  readonly value: T
}

/** The values of something over time. The older the entries are, the fewer of them are kept. */
export class History<T> {
  #entries: ReadonlyArray<Entry<T>> = []

  get last (): Entry<T> | undefined {
    return this.#entries.at(-1)
  }

  /** `at` must not be less than that of the last entry. */
  add (at: number, value: T): void {
    const entries = [...this.#entries, { at, value }]
    // The first entry is always kept.
    this.#entries = entries.length <= MAX_ENTRIES
      ? entries
      : entries.filter((_entry, i) => i % 2 === 0 || i > MAX_ENTRIES / 2)
  }

  /** Returns the newest entry that `isWanted` accepts, or else the oldest entry. */
  findLast (isWanted: (entry: Entry<T>) => boolean): Entry<T> | undefined {
    return this.#entries.findLast(isWanted) ?? this.#entries[0]
  }
}
