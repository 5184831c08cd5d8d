import { flagEntry, type PresenceDiff, type PresenceEntry } from '../server/handler/events.ts'

/** Adds `first` and `last` to the presence diffs that a test writes by hand, as a node would. */
export class PresenceFlags {
  /** The entries that earlier diffs have added, by topic. */
  readonly #simulated = new Map<string, readonly PresenceEntry[]>()

  /** @param real The entries that the app itself has in the topic. */
  complete ({ topic, joins, leaves }: PresenceDiff, real: readonly PresenceEntry[]): PresenceDiff {
    const changed = new Set([...joins, ...leaves].map(identityOf))
    const isUnchanged = (entry: PresenceEntry): boolean => !changed.has(identityOf(entry))
    const simulated = (this.#simulated.get(topic) ?? []).filter(isUnchanged)
    this.#simulated.set(topic, [...simulated, ...joins])
    const unchanged = [...simulated, ...real.filter(isUnchanged)]
    return {
      topic,
      joins: flag('first', joins, [...unchanged, ...leaves]),
      leaves: flag('last', leaves, [...unchanged, ...joins])
    }
  }
}

function identityOf ({ address, key }: PresenceEntry): string {
  return `${address} ${key}`
}

/** Sets the field to true for the first entry of each key that none of the `others` has. */
function flag (
  field: 'first' | 'last', entries: readonly PresenceEntry[], others: readonly PresenceEntry[]
): PresenceEntry[] {
  const keys = new Set(others.map(({ key }) => key))
  return entries.map((entry) => {
    const isOnlyEntry = !keys.has(entry.key)
    keys.add(entry.key)
    return field in entry ? entry : flagEntry(entry, field, isOnlyEntry)
  })
}
