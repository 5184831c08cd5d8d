import type { ConnectionItem } from './dispatch.ts'
import type { Mailbox } from './mailbox.ts'
import { flagKeys } from '../../handler/events.ts'
import type {
  DrainInfo, GapInfo, PresenceDiff, PresenceEntry, SystemMessage
} from '../../handler/events.ts'

/** Returns the coalescing key: queued messages with the same key share one mailbox item. */
function keyOf ({ type, info }: SystemMessage): string {
  return type === 'presence' ? `presence ${info.topic}` : type
}

/** The handler callback for each type of system message. */
export const SYSTEM_CALLBACKS = {
  drain: 'handleDrain', gap: 'handleGap', presence: 'handlePresence'
} as const satisfies Record<SystemMessage['type'], ConnectionItem['callback']>

/** How many entries that both joined and left a queued diff remembers, at about 100 bytes each. */
const MAX_TRANSIENT = 16_384

/**
 * The mailbox item of a system message (drain, gap or presence). While it is queued, later messages
 * with the same key are coalesced into it. A mailbox therefore holds at most one drain, one gap and
 * one presence diff per topic, and never has to reject one.
 */
export class SystemItem implements ConnectionItem {
  readonly key: string
  readonly isSystem = true
  readonly callback: (typeof SYSTEM_CALLBACKS)[SystemMessage['type']]
  /** Calls `done` of every gap that was coalesced into this item. */
  done: (() => void) | undefined
  /** Set if every gap that was coalesced into this item is only suspected. */
  retry: (() => void) | undefined
  readonly #pending: PendingSystemItems
  #info: SystemMessage['info']
  /** The coalesced presence diffs. Undefined until a second diff arrives. */
  #merged: Merged | undefined

  constructor (message: SystemMessage, key: string, pending: PendingSystemItems) {
    this.key = key
    this.#pending = pending
    this.callback = SYSTEM_CALLBACKS[message.type]
    this.#info = message.info
    if (message.type !== 'gap') return
    this.done = message.done
    this.retry = message.retry
  }

  get input (): SystemMessage['info'] {
    // Copy it, because the `ms` of a gap keeps growing while the gap lasts.
    if (this.#merged === undefined) return { ...this.#info }
    const { joins, leaves, transient, newKeys, goneKeys } = this.#merged
    return {
      topic: (this.#info as PresenceDiff).topic,
      joins: flagKeys(joins.values(), 'first', newKeys),
      leaves: flagKeys([...leaves.values(), ...transient.values()], 'last', goneKeys)
    }
  }

  /** Stops coalescing into this item, because it is about to be read or has been discarded. */
  onDeliver (): void { this.#pending.delete(this.key) }

  merge (message: SystemMessage): void {
    switch (message.type) {
      case 'drain': return this.#mergeDrain(message.info)
      case 'gap': return this.#mergeGap(message)
      case 'presence': return this.#mergeDiff(message.info)
    }
  }

  /** Keeps the shorter timeout. */
  #mergeDrain (info: DrainInfo): void {
    if (info.timeoutMs < (this.#info as DrainInfo).timeoutMs) this.#info = info
  }

  /** Keeps the gap that started earlier, which covers the other. */
  #mergeGap ({ info, done, retry }: SystemMessage & { type: 'gap' }): void {
    const { done: first } = this
    this.done = () => { first?.(); done?.() }
    this.retry &&= retry
    if (info.ms > (this.#info as GapInfo).ms) this.#info = info
  }

  /** An entry that left and rejoined ends up in both arrays. Handlers apply leaves first. */
  #mergeDiff (diff: PresenceDiff): void {
    this.#merged ??= mergedOf(this.#info as PresenceDiff)
    const { joins, leaves, transient, newKeys, goneKeys } = this.#merged
    for (const entry of diff.leaves) {
      const id = idOf(entry)
      if (entry.last === true) {
        newKeys.delete(entry.key)
        goneKeys.add(entry.key)
      }
      if (!joins.delete(id)) leaves.set(id, entry)
      else if (!leaves.has(id)) {
        // Still report the leave: the handler may have seen the entry in `app.websock.presence`.
        transient.set(id, entry)
        if (transient.size > MAX_TRANSIENT) {
          transient.delete(transient.keys().next().value as string)
        }
      }
    }
    for (const entry of diff.joins) {
      joins.set(idOf(entry), entry)
      if (entry.first === true) newKeys.add(entry.key)
    }
  }
}

/** The system items that are queued in one mailbox, by coalescing key. */
export class PendingSystemItems extends Map<string, SystemItem> {
  /** Queues or coalesces a message, and returns its item. Undefined if the mailbox is closed. */
  post (message: SystemMessage, mailbox: Mailbox<ConnectionItem>): SystemItem | undefined {
    const key = keyOf(message)
    const waiting = this.get(key)
    if (waiting !== undefined) {
      waiting.merge(message)
      return waiting
    }
    const item = new SystemItem(message, key, this)
    this.set(key, item)
    return mailbox.offer(item) ? item : undefined
  }
}

interface Merged {
  readonly joins: Map<string, PresenceDiff['joins'][number]>
  readonly leaves: Map<string, PresenceDiff['leaves'][number]>
  /** Entries that joined and left again while the item was queued. */
  readonly transient: Merged['leaves']
  /** The keys whose first entry is among `joins`. */
  readonly newKeys: Set<string>
  /** The keys that lost their last entry at some point. */
  readonly goneKeys: Set<string>
}

function mergedOf ({ joins, leaves }: PresenceDiff): Merged {
  return {
    joins: new Map(joins.map((entry) => [idOf(entry), entry])),
    leaves: new Map(leaves.map((entry) => [idOf(entry), entry])),
    transient: new Map(),
    newKeys: new Set(joins.filter(({ first }) => first).map(({ key }) => key)),
    goneKeys: new Set(leaves.filter(({ last }) => last).map(({ key }) => key))
  }
}

/** Returns a unique id for an entry. It is unambiguous because addresses contain no spaces. */
function idOf ({ key, address }: PresenceEntry): string {
  return `${address} ${key}`
}
