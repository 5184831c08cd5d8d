import { setNewest } from '../../maps.ts'

const MAX_TOPICS = 10_000

/**
 * Remembers when topics were revoked, for a `ws.revokeOn` that follows its check. All times are in
 * ms of `performance.now()`.
 */
export class RecentRevocations {
  /** When this node last applied a revocation. */
  latestAt: number | undefined
  /** Oldest first. */
  readonly #revokedAt = new Map<string, number>()
  /** Until then, any topic may have been revoked. */
  #unknownUntil = -Infinity

  add (topic: string): void {
    this.latestAt = performance.now()
    this.addPossible(topic)
  }

  /** Adds a topic on which a lost publication may have been a revocation. */
  addPossible (topic: string): void {
    if (this.#revokedAt.size === MAX_TOPICS && !this.#revokedAt.has(topic)) {
      const [oldest = 0] = this.#revokedAt.values()
      this.addUnknown(oldest)
    }
    setNewest(this.#revokedAt, topic, performance.now(), MAX_TOPICS)
  }

  addUnknown (until: number): void { this.#unknownUntil = Math.max(this.#unknownUntil, until) }

  mayHaveRevoked (topic: string, since: number): boolean {
    return Math.max(this.#unknownUntil, this.#revokedAt.get(topic) ?? -Infinity) >= since
  }
}
