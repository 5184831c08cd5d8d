/** The argument of `handleDrain`. */
export interface DrainInfo {
  /**
   * Milliseconds until the remaining connections are destroyed. This connection may be closed at
   * any time after `handleDrain` has finished.
   */
  readonly timeoutMs: number
}

/** The argument of `handleGap`: publications of other nodes were lost. */
export interface GapInfo {
  /**
   * The length of the gap in milliseconds: the time since the last proof that publications arrive.
   * All topics of this connection are subscribed again, so data read from a database now misses
   * nothing.
   */
  readonly ms: number
}

/** An entry of presence. */
export interface PresenceEntry {
  /** Not unique: several connections may use the same key. */
  readonly key: string
  /** The meta given to `track`, as copied by JSON. */
  readonly meta: unknown
  /** The address of the connection that tracks the entry, for `app.websock.ref`. */
  readonly address: string
}

/**
 * The argument of `handlePresence`: the entries that joined and left a topic. Apply the leaves
 * first: a changed meta is a leave and a join.
 */
export interface PresenceDiff {
  readonly topic: string
  /** `first`: no entry had this key before. One entry of a key says so. */
  readonly joins: ReadonlyArray<PresenceEntry & { readonly first?: boolean }>
  /** `last`: no entry has this key any more. One entry of a key says so. */
  readonly leaves: ReadonlyArray<PresenceEntry & { readonly last?: boolean }>
}

/** Returns the entries with this field: true in one entry of each of the keys, or else false. */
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
 * Returns a copy of an entry with this field. It is not enumerable, because programs compare
 * entries with those of `app.websock.presence`; JSON has it.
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
 * A message from the library to a handler. Each kind has its own callback, so that infos have only
 * the types that the route declares. `done`: called when the callback has ended, or will not run.
 */
export type SystemMessage =
  | { readonly type: 'drain', readonly info: DrainInfo }
  | { readonly type: 'gap', readonly info: GapInfo, readonly done?: () => void }
  | { readonly type: 'presence', readonly info: PresenceDiff }
