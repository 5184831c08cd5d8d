import { MAX_NODE_BYTES } from './replica.ts'

/** What a snapshot counts on top of its entries, so that the number of empty ones is limited. */
const SNAPSHOT_OVERHEAD_BYTES = 1024

/** A node's name, or undefined for all nodes. */
export type Recipient = string | undefined

/**
 * The nodes that wait for a snapshot of this node's entries. It decides who gets one, and when.
 *
 * Each requester gets its own copy, so that the other nodes pay nothing for it. Between two ticks
 * the copies together are no larger than the largest snapshot. If they would be, the requesters
 * wait for the next tick, and then share one snapshot that goes to all nodes.
 */
export class SnapshotRequests {
  readonly #recipients = new Set<Recipient>()
  #bytesSinceTick = 0

  add (recipient: Recipient): void { this.#recipients.add(recipient) }

  tick (): void { this.#bytesSinceTick = 0 }

  /** Returns the recipients of a snapshot whose entries have this size. The others keep waiting. */
  take (entryBytes: number): Recipient[] {
    const bytes = entryBytes + SNAPSHOT_OVERHEAD_BYTES
    const recipients = this.#choose(bytes)
    if (recipients.length > 0) this.#recipients.clear()
    this.#bytesSinceTick += recipients.length * bytes
    return recipients
  }

  #choose (bytes: number): Recipient[] {
    const { size } = this.#recipients
    const areCopiesAllowed =
      !this.#recipients.has(undefined) && this.#bytesSinceTick + size * bytes <= MAX_NODE_BYTES
    if (areCopiesAllowed) return [...this.#recipients]
    if (this.#bytesSinceTick > 0) return []
    return size === 1 ? [...this.#recipients] : [undefined]
  }
}
