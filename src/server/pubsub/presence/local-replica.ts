import { copyString } from '../../values/bytes.ts'
import { FST_WEBSOCK_UNTRACKABLE } from '../../errors.ts'
import { getOrAdd } from '../../maps.ts'
import { Budget } from './budget.ts'
import { checkKey, copyMeta } from './meta.ts'
import { MAX_NODE_BYTES, Replica, type ReplicaOwner } from './replica.ts'
import { idOf, StoredEntry } from './stored-entry.ts'

/**
 * This part of MAX_NODE_BYTES is reserved for connections that track at most SMALL_USAGE_BYTES, so
 * that a few connections with large entries cannot lock everyone else out.
 */
const RESERVED_BYTES = 512 * 1024
const SMALL_USAGE_BYTES = 1024

/** What one connection has tracked. */
interface Usage {
  readonly keysByTopic: Map<string, Set<string>>
  /** The size of these entries as JSON. */
  bytes: number
}

/** The entries of this node, within the limits of each connection and of the node. */
export class LocalReplica extends Replica {
  readonly #node: { readonly hasEngine: boolean }
  readonly #usageByAddress = new Map<string, Usage>()

  constructor (owner: ReplicaOwner, node: { readonly hasEngine: boolean }) {
    super(owner, new Budget(Infinity))
    this.#node = node
  }

  /**
   * Adds an entry, or replaces its meta. `maxBytes` limits all entries of the address together.
   * Throws FST_WEBSOCK_UNTRACKABLE.
   */
  track (topic: string, key: string, meta: unknown, address: string, maxBytes: number): void {
    checkKey(key)
    const ownTopic = copyString(topic)
    const entry = new StoredEntry([ownTopic, copyString(key), address, copyMeta(meta)])
    const addedBytes = entry.bytes - (this.get(topic, idOf(key, address))?.bytes ?? 0)
    const usage: Usage = this.#usageByAddress.get(address) ?? { keysByTopic: new Map(), bytes: 0 }
    // Shrinking a meta is always allowed.
    if (addedBytes > 0) this.#checkLimits(addedBytes, usage, maxBytes)
    this.set(ownTopic, entry)
    this.#usageByAddress.set(address, usage)
    getOrAdd(usage.keysByTopic, ownTopic, () => new Set<string>()).add(entry.key)
    usage.bytes += addedBytes
  }

  #checkLimits (addedBytes: number, usage: Usage, maxBytes: number): void {
    const connectionBytes = usage.bytes + addedBytes
    if (connectionBytes > maxBytes) {
      const error = new FST_WEBSOCK_UNTRACKABLE(
        `the entries of one connection have at most ${maxBytes} bytes of JSON in all ` +
        '(`maxPresenceBytes`). Untrack some, use smaller metas, or raise the option'
      )
      // By this property a join tells the client's own limit from that of the node.
      throw Object.defineProperty(error, 'maxPresenceBytes', { value: maxBytes })
    }
    const max = MAX_NODE_BYTES - (connectionBytes > SMALL_USAGE_BYTES ? RESERVED_BYTES : 0)
    if (this.#node.hasEngine && this.bytes + addedBytes > max) {
      throw new FST_WEBSOCK_UNTRACKABLE(
        `the entries of one node have at most ${max} bytes of JSON in all, as they are ` +
        'sent to other nodes together. Use smaller metas, or more nodes'
      )
    }
  }

  untrack (topic: string, key: string, address: string): void {
    const id = idOf(key, address)
    const usage = this.#usageByAddress.get(address)
    const entry = this.get(topic, id)
    if (usage === undefined || entry === undefined) return
    usage.bytes -= entry.bytes
    this.delete(topic, id)
    const keys = usage.keysByTopic.get(topic)
    keys?.delete(key)
    if (keys?.size === 0) usage.keysByTopic.delete(topic)
    if (usage.keysByTopic.size === 0) this.#usageByAddress.delete(address)
  }

  untrackAll (address: string): void {
    const usage = this.#usageByAddress.get(address)
    if (usage === undefined) return
    this.#usageByAddress.delete(address)
    for (const [topic, keys] of usage.keysByTopic) {
      for (const key of keys) this.delete(topic, idOf(key, address))
    }
  }
}
