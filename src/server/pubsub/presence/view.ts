import { flagKeys, type PresenceDiff, type PresenceEntry } from '../../handler/events.ts'
import { getOrAdd } from '../../maps.ts'
import type { Replica, ReplicaOwner } from './replica.ts'
import { idOf, type StoredEntry } from './stored-entry.ts'

/** The entries of one topic on all nodes. */
interface Topic {
  /** The replicas that have entries in this topic. */
  readonly replicas: Set<Replica>
  /** The number of entries with each key. `first` and `last` are derived from it. */
  readonly keyCounts: Map<string, number>
}

/** The net change of one entry during a batch. */
export interface EntryChange {
  readonly before: StoredEntry | undefined
  after: StoredEntry | undefined
  /** Set if the entry was added in this batch and `of` has already returned it. */
  listed: StoredEntry | undefined
}

interface KeyChange {
  /** An entry had this key before the batch. */
  readonly wasPresent: boolean
  /** `of` was called while no entry had the key. If it returns, that reader needs a `first`. */
  wasListedAsAbsent: boolean
}

/** The changes to one topic during a batch. */
export interface TopicChanges {
  /** By entry id. */
  readonly entries: Map<string, EntryChange>
  readonly keys: Map<string, KeyChange>
}

/**
 * The merged view of all replicas: lists the entries of a topic, and collects changes into batches
 * from which the diffs for subscribers are built.
 *
 * Invariant: whoever reads a list with `of` and then applies every later diff ends up with the
 * right list, even if the list was read in the middle of a batch.
 */
export class PresenceView implements ReplicaOwner {
  readonly #topics = new Map<string, Topic>()
  readonly #onChange: () => void
  #batch = new Map<string, TopicChanges>()

  /** `onChange` is called for each change, so that the owner can schedule `takeBatch`. */
  constructor (onChange: () => void) {
    this.#onChange = onChange
  }

  /** Returns the entries of a topic, in no particular order and in linear time. */
  of (topic: string): PresenceEntry[] {
    const current = this.#topics.get(topic)
    const changes = this.#batch.get(topic)
    for (const change of changes?.entries.values() ?? []) {
      if (change.before === undefined) change.listed = change.after ?? change.listed
    }
    for (const [key, change] of changes?.keys ?? []) {
      if (change.wasPresent && current?.keyCounts.has(key) !== true) change.wasListedAsAbsent = true
    }
    const entries: PresenceEntry[] = []
    for (const replica of current?.replicas ?? []) replica.listInto(entries, topic)
    return entries
  }

  onEntryChanged (
    replica: Replica, topic: string, before?: StoredEntry, after?: StoredEntry
  ): void {
    this.#onChange()
    const { key, address } = after ?? before as StoredEntry
    const { replicas, keyCounts } =
      getOrAdd(this.#topics, topic, (): Topic => ({ replicas: new Set(), keyCounts: new Map() }))
    const oldCount = keyCounts.get(key) ?? 0

    const changes = getOrAdd(this.#batch, topic, () => ({ entries: new Map(), keys: new Map() }))
    const createChange = (): EntryChange => ({ before, after, listed: undefined })
    getOrAdd(changes.entries, idOf(key, address), createChange).after = after
    getOrAdd(changes.keys, key, () => ({ wasPresent: oldCount > 0, wasListedAsAbsent: false }))

    const newCount = oldCount + Number(after !== undefined) - Number(before !== undefined)
    if (newCount > 0) keyCounts.set(key, newCount)
    else keyCounts.delete(key)
    if (replica.has(topic)) replicas.add(replica)
    else replicas.delete(replica)
    if (replicas.size === 0) this.#topics.delete(topic)
  }

  /** Returns the changes since the last call, by topic, and starts a new batch. */
  takeBatch (): ReadonlyMap<string, TopicChanges> {
    const batch = this.#batch
    this.#batch = new Map()
    return batch
  }

  /** Builds the diffs for one topic of the batch just taken. Call it before any further change. */
  buildDiffs (topic: string, changes: TopicChanges): PresenceDiff[] {
    const joins: PresenceEntry[] = []
    const leaves: PresenceEntry[] = []
    // An entry that came and went within the batch is normally not reported. If `of` has returned
    // it, its reader needs a leave, so everyone receives a join and then a leave.
    const transient: PresenceEntry[] = []
    for (const { before, after, listed } of changes.entries.values()) {
      if (after === undefined && listed !== undefined) transient.push(listed.read())
      if (before !== undefined) leaves.push(before.read())
      if (after !== undefined) joins.push(after.read())
    }
    const { added, removed, transientKeys } = this.#classifyKeys(topic, changes.keys)
    return [
      { topic, joins: flagKeys(transient, 'first', transientKeys), leaves: [] },
      { topic, joins: [], leaves: flagKeys(transient, 'last', transientKeys) },
      { topic, joins: flagKeys(joins, 'first', added), leaves: flagKeys(leaves, 'last', removed) }
    ].filter((diff) => diff.joins.length > 0 || diff.leaves.length > 0)
  }

  #classifyKeys (
    topic: string, keys: TopicChanges['keys']
  ): Record<'added' | 'removed' | 'transientKeys', string[]> {
    const keyCounts = this.#topics.get(topic)?.keyCounts
    const added: string[] = []
    const removed: string[] = []
    const transientKeys: string[] = []
    for (const [key, { wasPresent, wasListedAsAbsent }] of keys) {
      const isPresent = keyCounts?.has(key) === true
      if (!wasPresent && !isPresent) transientKeys.push(key)
      if (!wasPresent || wasListedAsAbsent) added.push(key)
      if (!isPresent || wasListedAsAbsent) removed.push(key)
    }
    return { added, removed, transientKeys }
  }
}
