/** The argument of `handleDrain`. */
export interface DrainInfo {
  /**
   * Milliseconds until the remaining connections are destroyed. This connection may be closed at
   * any time after `handleDrain` has finished.
   */
  readonly timeoutMs: number
}

/**
 * The argument of `handleGap`. A gap is a period in which publications from other nodes were lost.
 */
export interface GapInfo {
  /**
   * The length of the gap in milliseconds, measured from the last time that publications were known
   * to arrive. All topics of this connection are subscribed again, so data that is loaded now
   * misses nothing.
   */
  readonly ms: number
}

/** One presence entry: a key that one connection tracks on a topic. */
export interface PresenceEntry {
  /** The key passed to `track`. Several connections, such as the tabs of one user, can share it. */
  readonly key: string
  /** A JSON copy of the `meta` passed to `track`. */
  readonly meta: unknown
  /** The address of the connection that tracks the entry, for `app.websock.ref`. */
  readonly address: string
}

/**
 * The argument of `handlePresence`: the entries that joined and left a topic. Apply the leaves
 * first, because a changed `meta` appears as a leave and a join.
 */
export interface PresenceDiff {
  /** The name of the topic. */
  readonly topic: string
  /** The added entries. `first` is true on one entry of each key that was absent before. */
  readonly joins: ReadonlyArray<PresenceEntry & { readonly first?: boolean }>
  /** The removed entries. `last` is true on one entry of each key that is now absent. */
  readonly leaves: ReadonlyArray<PresenceEntry & { readonly last?: boolean }>
}

/**
 * Sets `first` or `last` on the entries: true on one entry of each of `keys`, false on the rest.
 */
export function markKeys<Entry extends Marked> (
  entries: Iterable<Entry>, field: 'first' | 'last', keys: Iterable<string>
): Entry[] {
  const unmarked = new Set(keys)
  return Array.from(entries, (entry) => {
    const isMarked = unmarked.delete(entry.key)
    return entry[field] === isMarked ? entry : markEntry(entry, field, isMarked)
  })
}

type Marked = PresenceEntry & { readonly first?: boolean, readonly last?: boolean }

/**
 * Returns a copy of an entry with `first` or `last` set. The field is not enumerable, because
 * programs compare these entries with those of `app.websock.presence`. `toJSON` includes it.
 */
export function markEntry<Entry extends Marked> (
  entry: Entry, field: 'first' | 'last', isMarked: boolean
): Entry {
  const toJSON = { value: marksToJson }
  return Object.freeze(
    Object.defineProperties({ ...entry }, { [field]: { value: isMarked }, toJSON })
  )
}

function marksToJson (this: Marked): Marked {
  return { ...this, first: this.first, last: this.last } as Marked
}

/**
 * An event from the library for a handler. Each type has its own callback, so that `handleInfo`
 * receives only the route's own infos. `done` is called when the callback has finished, or will
 * never run.
 */
export type SystemMessage =
  | { readonly type: 'drain', readonly info: DrainInfo }
  | { readonly type: 'gap', readonly info: GapInfo, readonly done?: () => void }
  | { readonly type: 'presence', readonly info: PresenceDiff }
