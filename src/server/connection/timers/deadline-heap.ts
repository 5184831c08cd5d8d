/** What the heap needs from a deadline. */
export interface HeapEntry {
  readonly time: number
  /** Orders the entries of one time. */
  readonly sequence: number
  /** The entry's place in the heap, which keeps it up to date. */
  index: number
}

/** A binary min-heap, by time and then by sequence. Adding or deleting an entry is O(log n). */
export class DeadlineHeap<Entry extends HeapEntry> {
  readonly #entries: Entry[] = []

  get first (): Entry | undefined { return this.#entries[0] }

  add (entry: Entry): void {
    this.#put(entry, this.#entries.length)
    this.#moveUp(entry)
  }

  /** Does nothing if the entry has already been deleted. */
  delete (entry: Entry): void {
    if (this.#entries[entry.index] !== entry) return
    const last = this.#entries.pop() as Entry
    if (last === entry) return
    this.#put(last, entry.index)
    this.#moveUp(last)
    this.#moveDown(last)
  }

  #moveUp (entry: Entry): void {
    while (entry.index > 0) {
      const parent = this.#entries[Math.floor((entry.index - 1) / 2)] as Entry
      if (!precedes(entry, parent)) return
      this.#swap(entry, parent)
    }
  }

  #moveDown (entry: Entry): void {
    for (;;) {
      const left = this.#entries[2 * entry.index + 1]
      const right = this.#entries[2 * entry.index + 2]
      if (left === undefined) return
      const child = right !== undefined && precedes(right, left) ? right : left
      if (!precedes(child, entry)) return
      this.#swap(entry, child)
    }
  }

  #swap (one: Entry, other: Entry): void {
    const { index } = one
    this.#put(one, other.index)
    this.#put(other, index)
  }

  #put (entry: Entry, index: number): void {
    this.#entries[index] = entry
    entry.index = index
  }
}

function precedes (one: HeapEntry, other: HeapEntry): boolean {
  return one.time === other.time ? one.sequence < other.sequence : one.time < other.time
}
