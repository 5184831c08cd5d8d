import type { LogPage } from '../../engine.ts'
import { withTimeout } from '../../scheduling/with-timeout.ts'
import { senderOf } from '../broker/envelope.ts'
import { Feed } from './feed.ts'

/** How long a new follower waits for the subscription before it starts without one. */
const SUBSCRIBE_TIMEOUT_MS = 1_000

/**
 * A feed over an engine without a log: followers get live messages only. The node still caches what
 * it receives, so that a slow follower can catch up.
 */
export class LiveFeed<Prepared> extends Feed<Prepared> {
  readonly #subscribed = Promise.withResolvers<void>()
  readonly #subscribedOrLate =
    withTimeout(SUBSCRIBE_TIMEOUT_MS, this.#subscribed.promise).catch(() => {})

  override onSubscribed (): void { this.#subscribed.resolve() }

  override onPublication (payload: Uint8Array): void {
    // This node's own messages were delivered when they were broadcast.
    if (senderOf(payload) !== this.owner.node) this.owner.appendLocally(this.config, payload)
  }

  override close (): void {
    this.#subscribed.resolve()
    // Without positions, no client can ask for these entries later.
    this.owner.cache.delete(this.config.name)
  }

  override async read (after: string | undefined, limit: number): Promise<LogPage> {
    // `ws.follow` should resolve only when every later message will arrive.
    await this.#subscribedOrLate
    return super.read(after, limit)
  }
}
