import type { ConnectionItem } from '../mailbox/dispatch.ts'

interface Held {
  /** True after an unsubscribe or a revocation, which may reject a client after its check. */
  isWithdrawn: boolean
  /** True after `endJoins`. It stays subscribed until the result, to notice a revocation. */
  hasEnded: boolean
  /** The infos and presence changes that the topic has added to the mailbox. */
  items: Set<ConnectionItem> | undefined
}

/** The topics that the running callback has subscribed to, perhaps ahead of its access check. */
export class HeldTopics {
  readonly #topics = new Map<string, Held>()

  add (topic: string): void {
    const items = this.#topics.get(topic)?.items
    this.#topics.set(topic, { isWithdrawn: false, hasEnded: false, items })
  }

  has (topic: string): boolean { return this.#topics.has(topic) }
  hasEnded (topic: string): boolean { return this.#topics.get(topic)?.hasEnded === true }

  /** Notes the `endJoins` of a topic. Returns false if the topic is not held. */
  end (topic: string): boolean {
    const held = this.#topics.get(topic)
    if (held !== undefined) held.hasEnded = true
    return held !== undefined
  }

  withdraw (topic: string): void {
    const held = this.#topics.get(topic)
    if (held !== undefined) held.isWithdrawn = true
  }

  withdrawAll (): void {
    for (const held of this.#topics.values()) held.isWithdrawn = true
  }

  /** Notes a queued item, which shares the fate of its topic if that is held. */
  addItem (topic: string, item: ConnectionItem): void {
    const held = this.#topics.get(topic)
    if (held !== undefined) (held.items ??= new Set()).add(item)
  }

  /** Lets the items so far stay in the mailbox, whatever happens to their topics. */
  keepItems (): void {
    for (const held of this.#topics.values()) held.items = undefined
  }

  get ended (): string[] { return this.#namesOf(({ hasEnded }) => hasEnded) }
  get withdrawn (): string[] { return this.#namesOf(({ isWithdrawn }) => isWithdrawn) }
  get withdrawnItems (): ConnectionItem[] {
    return this.withdrawn.flatMap((topic) => [...this.#topics.get(topic)?.items ?? []])
  }

  #namesOf (matches: (held: Held) => boolean): string[] {
    return [...this.#topics].filter(([, held]) => matches(held)).map(([topic]) => topic)
  }
}
