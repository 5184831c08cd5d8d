const MAX_ENTRIES = 64

interface Entry<T> {
  /** In ms of `performance.now()`. */
  readonly at: number
  readonly value: T
}

/** Samples of a value over time, in bounded memory. Older samples are kept more sparsely. */
export class TimeSeries<T> {
  #entries: ReadonlyArray<Entry<T>> = []

  get last (): Entry<T> | undefined {
    return this.#entries.at(-1)
  }

  /** `at` must not be earlier than the last sample. */
  add (at: number, value: T): void {
    const entries = [...this.#entries, { at, value }]
    // Thin out the older half. The very first entry always stays.
    this.#entries = entries.length <= MAX_ENTRIES
      ? entries
      : entries.filter((_entry, i) => i % 2 === 0 || i > MAX_ENTRIES / 2)
  }

  /** Returns the newest sample that `isWanted` accepts, or else the oldest sample. */
  findLast (isWanted: (entry: Entry<T>) => boolean): Entry<T> | undefined {
    return this.#entries.findLast(isWanted) ?? this.#entries[0]
  }
}
