import type { LogPage } from '../../engine.ts'
import type { CachedEntry } from './cached-entry.ts'
import type { TopicConfig } from './topic-config.ts'

/** This many of the newest entries are searched one by one. Older ones are found by an index. */
const MAX_SCANNED_ENTRIES = 512

/** The cached tail of one topic's log: consecutive entries, up to the newest one. */
export class LogWindow {
  readonly config: TopicConfig
  /** The id of the newest entry, even if that entry has been evicted. */
  newest: string
  /** The `sequence` of the newest entry, or 0 before the first one. */
  sequence = 0
  /**
   * A read of up to this many newest entries needs no broker, even if the window is shorter: the
   * log had no more when it was asked for that many.
   */
  completeUpTo = 0
  /** True while the topic has followers on this node. Its entries can be evicted, but it cannot. */
  isPinned = false
  #entries: Array<CachedEntry | undefined> = []
  /** The entries before this index have been dropped. */
  #head = 0
  /**
   * The places in `#entries` before `end`, by the entry's `previous`. Built for a client that is
   * far behind, whose replay would otherwise search the whole window for each page.
   */
  #index: { readonly places: Map<string, number>, end: number } | undefined

  constructor (config: TopicConfig, newest: string) {
    this.config = config
    this.newest = newest
  }

  get length (): number { return this.#entries.length - this.#head }
  get oldest (): CachedEntry | undefined { return this.#entries[this.#head] }
  /** The id that precedes the oldest entry. */
  get start (): string { return this.oldest?.previous ?? this.newest }

  push (entry: CachedEntry): void {
    this.#entries.push(entry)
    this.newest = entry.id
    this.sequence = entry.sequence
  }

  /** Adds entries before the oldest one. */
  prepend (entries: readonly CachedEntry[]): void {
    if (entries.length > 0) this.#replaceEntries([...entries, ...this.#entries.slice(this.#head)])
  }

  dropOldest (): void {
    this.#entries[this.#head++] = undefined
    this.completeUpTo = Math.min(this.completeUpTo, this.length)
    // `shift` is slow for a long array, so compact only when half of it is empty.
    if (this.#head * 2 < this.#entries.length) return
    this.#replaceEntries(this.#entries.slice(this.#head))
  }

  #replaceEntries (entries: Array<CachedEntry | undefined>): void {
    this.#entries = entries
    this.#head = 0
    this.dropIndex()
  }

  /** Frees the index, whose memory does not count towards `maxKeptBytes`. */
  dropIndex (): void { this.#index = undefined }

  /** Returns true if the window has every entry after this id. */
  continues (id: string): boolean { return this.countAfter(id) !== undefined }

  /** Returns the number of entries after this id, or undefined if the window lacks some of them. */
  countAfter (id: string): number | undefined {
    const count = this.#entries.length - this.#indexAfter(id)
    return count > 0 || id === this.newest ? count : undefined
  }

  /** Returns true if `read` would return the same as the log. */
  covers (after: string | undefined, limit: number): boolean {
    if (after !== undefined) return this.continues(after)
    return this.length >= limit || this.completeUpTo >= limit
  }

  /** Like `EngineLog.read`. */
  read (after: string | undefined, limit: number): LogPage {
    const wanted = after === undefined ? this.#entries.length - limit : this.#indexAfter(after)
    const first = Math.max(wanted, this.#head)
    const entries = this.#entries.slice(first, first + limit) as CachedEntry[]
    return { newest: this.newest, entries }
  }

  /** Searches backwards, because most clients were offline only briefly. */
  #indexAfter (id: string): number {
    const end = this.#entries.length
    if (id === this.newest) return end
    const scanStart = Math.max(this.#head, end - MAX_SCANNED_ENTRIES)
    for (let index = end - 1; index >= scanStart; index--) {
      if (this.#entries[index]?.previous === id) return index
    }
    if (scanStart === this.#head) return end
    const place = this.#indexUpTo(scanStart).get(id) ?? -1
    return place >= this.#head ? place : end
  }

  #indexUpTo (end: number): ReadonlyMap<string, number> {
    const index = (this.#index ??= { places: new Map(), end: this.#head })
    for (; index.end < end; index.end++) {
      const entry = this.#entries[index.end]
      if (entry !== undefined) index.places.set(entry.previous, index.end)
    }
    return index.places
  }
}
