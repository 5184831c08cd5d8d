import { copyString } from '../../values/bytes.ts'
import { MAX_TOPIC_LENGTH } from '../../handler/topic.ts'
import { setNewest } from '../../maps.ts'

const MAX_TOPICS = 10_000

/**
 * Remembers when topics were revoked, for a `ws.revokeOn` that follows its check. All times are in
 * ms of `performance.now()`.
 */
export class RecentRevocations {
  /** Oldest first. */
  readonly #revokedAt = new Map<string, number>()
  /** Until then, any topic may have been revoked. */
  #unknownUntil = -Infinity

  /** Adds a topic that was revoked, or on which a lost publication may have been a revocation. */
  add (topic: string): void {
    // Only a foreign client of the broker sends such a name, which nothing can subscribe to.
    if (topic.length > MAX_TOPIC_LENGTH) return
    if (this.#revokedAt.size === MAX_TOPICS && !this.#revokedAt.has(topic)) {
      const [oldest = 0] = this.#revokedAt.values()
      this.addUnknown(oldest)
    }
    setNewest(this.#revokedAt, copyString(topic), performance.now(), MAX_TOPICS)
  }

  addUnknown (until: number): void { this.#unknownUntil = Math.max(this.#unknownUntil, until) }

  mayHaveRevoked (topic: string, since: number): boolean {
    return Math.max(this.#unknownUntil, this.#revokedAt.get(topic) ?? -Infinity) >= since
  }
}
