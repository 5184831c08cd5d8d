import type { Budget } from './budget.ts'
import type { Beat, Delta, SnapshotPart } from './messages.ts'
import { costOf, MAX_NODE_BYTES, Replica, type ReplicaOwner, type TopicEntry } from './replica.ts'
import { idOf, StoredEntry } from './stored-entry.ts'

/** The limits that the replicas of all other nodes share. */
export interface RemoteBudgets {
  readonly entries: Budget
  /** For deltas that wait for a snapshot. */
  readonly earlyDeltas: Budget
}

/** A snapshot of which only some parts have arrived. */
interface PartialSnapshot {
  readonly version: number
  readonly parts: number
  nextPart: number
  /** The size of the received entries as JSON, including those that were dropped. */
  bytes: number
  /** What `entries` will be charged. */
  cost: number
  /** The part of `cost` that exceeds the cost of the entries that the snapshot replaces. */
  reservedBytes: number
  isTruncated: boolean
  readonly entries: TopicEntry[]
}

/** The copy of another node's entries. It applies that node's heartbeats, deltas and snapshots. */
export class RemoteReplica extends Replica {
  /** The number of our ticks since that node's last message. */
  silentTicks = 0
  /** The number of snapshots requested since the replica was last known to be complete. */
  snapshotRequests = 0
  /** The number of our ticks since the last snapshot request. */
  ticksSinceRequest = Infinity
  /** The newest version in a heartbeat or a delta. Those arrive in order, unlike snapshots. */
  #announcedVersion = 0
  #lastBeat: Beat | undefined
  readonly #budgets: RemoteBudgets
  #partial: PartialSnapshot | undefined
  /** Deltas that do not follow this version, oldest first. They may have overtaken a snapshot. */
  #earlyDeltas: Delta[] = []
  #earlyDeltaBytes = 0

  constructor (owner: ReplicaOwner, budgets: RemoteBudgets) {
    super(owner, budgets.entries)
    this.#budgets = budgets
  }

  /** True if that node has newer entries, which only a snapshot can provide. */
  get isBehind (): boolean { return this.version < this.#announcedVersion }

  /** What the replica would be charged without truncation. Infinity before a heartbeat. */
  get completeCost (): number {
    if (!this.isTruncated) return this.cost
    const beat = this.#lastBeat
    return beat === undefined ? Infinity : costOf(beat.bytes, beat.size)
  }

  /** The size of that node's snapshot. Before its first heartbeat, the largest is assumed. */
  get snapshotBytes (): number { return this.#lastBeat?.bytes ?? MAX_NODE_BYTES }

  receiveBeat (beat: Beat): void {
    this.#lastBeat = beat
    // A node's version never decreases, so another node must now be using this name.
    if (beat.version < this.#announcedVersion) this.clear()
    this.#announcedVersion = beat.version
    if (beat.version === this.version && !this.isTruncated) this.snapshotRequests = 0
  }

  receiveDelta (delta: Delta): void {
    this.#announcedVersion = Math.max(this.#announcedVersion, delta.version)
    if (delta.version === this.version + 1) this.#applyDelta(delta)
    else if (delta.version > this.version) this.#keepEarlyDelta(delta)
  }

  #applyDelta ({ version, joins, leaves }: Delta): void {
    this.version = version
    if (!this.isTruncated) this.snapshotRequests = 0
    for (const [topic, key, address] of leaves) this.delete(topic, idOf(key, address))
    for (const entry of joins) {
      if (this.bytes < MAX_NODE_BYTES) this.set(entry[0], new StoredEntry(entry))
      else this.isTruncated = true
    }
  }

  /** Without room the delta is dropped, and a later snapshot repairs that like any other loss. */
  #keepEarlyDelta (delta: Delta): void {
    const bytes = JSON.stringify(delta).length
    if (!this.#budgets.earlyDeltas.reserve(bytes)) return
    this.#earlyDeltas.push(delta)
    this.#earlyDeltaBytes += bytes
  }

  #takeEarlyDeltas (): Delta[] {
    const deltas = this.#earlyDeltas
    this.#budgets.earlyDeltas.release(this.#earlyDeltaBytes)
    this.#earlyDeltas = []
    this.#earlyDeltaBytes = 0
    return deltas
  }

  /**
   * Collects one part of a snapshot, and replaces all entries after the last part. A missing or
   * reordered part discards the snapshot; the next heartbeat then triggers a new request.
   *
   * A snapshot that does not fit is applied in part. If it were discarded, the replica would stay
   * behind, and request it again after every heartbeat.
   */
  receiveSnapshotPart ({ version, part, parts, entries }: SnapshotPart): void {
    const isNeeded = version > this.version || (this.isTruncated && version === this.version)
    if (part === 0 && isNeeded) this.#startSnapshot(version, parts)
    const partial = this.#partial
    if (partial === undefined) return
    const isNext =
      partial.version === version && partial.parts === parts && partial.nextPart === part
    if (!isNeeded || !isNext || partial.bytes > MAX_NODE_BYTES) return this.#discardSnapshot()
    for (const entry of entries) this.#addToSnapshot(partial, entry[0], new StoredEntry(entry))
    partial.nextPart++
    if (partial.nextPart === parts) this.#applySnapshot(partial)
  }

  #startSnapshot (version: number, parts: number): void {
    this.#discardSnapshot()
    this.#partial = {
      version,
      parts,
      nextPart: 0,
      bytes: 0,
      cost: 0,
      reservedBytes: 0,
      isTruncated: false,
      entries: []
    }
  }

  /** Only growth is charged. Otherwise a replica near the limit could never be repaired. */
  #addToSnapshot (partial: PartialSnapshot, topic: string, entry: StoredEntry): void {
    partial.bytes += entry.bytes
    const cost = partial.cost + costOf(entry.bytes, 1)
    const growth = Math.max(0, cost - this.cost)
    if (!this.#budgets.entries.reserve(growth - partial.reservedBytes)) {
      partial.isTruncated = true
      return
    }
    partial.cost = cost
    partial.reservedBytes = growth
    partial.entries.push([topic, entry])
  }

  #applySnapshot ({ version, isTruncated, entries }: PartialSnapshot): void {
    // Releases the reservation, which `replaceAll` makes again for each entry.
    this.#discardSnapshot()
    this.version = version
    this.isTruncated = isTruncated
    this.replaceAll(entries)
    for (const delta of this.#takeEarlyDeltas()) this.receiveDelta(delta)
  }

  #discardSnapshot (): void {
    this.#budgets.entries.release(this.#partial?.reservedBytes ?? 0)
    this.#partial = undefined
  }

  /** Removes all entries, and releases everything that the replica has reserved. */
  clear (): void {
    this.#discardSnapshot()
    this.#takeEarlyDeltas()
    this.version = 0
    this.isTruncated = false
    this.replaceAll([])
  }
}
