/** The channels that `ioredis` has recorded as subscribed. */
interface SubscriptionSet {
  del? (kind: string, channel: string | Buffer): void
}

export interface SubscriptionOwner {
  /** Not documented. New for each socket. `subscriber` is false while it has no subscription. */
  readonly condition?: { subscriber?: SubscriptionSet | false } | null
}

/** The error of `ioredis` for a reply that arrives while no command is pending. */
const SURPLUS_REPLY = /Command queue state error.* Last (reply:|error: (MOVED|NOPERM) )/

/**
 * Calls `onUnsubscribed` for each `sunsubscribe` on the current socket of an `ioredis` client.
 *
 * Its `moved` event misses a notice that it takes for the reply to a SUNSUBSCRIBE. But it first
 * removes the channel from its set of subscriptions, which is observed here.
 */
export function observeSunsubscribes (
  { condition }: SubscriptionOwner, onUnsubscribed: (channel: string) => void
): void {
  if (condition === undefined || condition === null) return
  let subscriptions = condition.subscriber
  // The client creates the set while it reads a packet, which may also contain the notice.
  Object.defineProperty(condition, 'subscriber', {
    get: () => subscriptions,
    set (replacement: typeof subscriptions) {
      subscriptions = replacement
      if (replacement) observeRemovals(replacement, onUnsubscribed)
    }
  })
}

/**
 * Returns whether an error of the client shows that it has taken a notice for a reply. That is the
 * only trace of a notice for the last subscription if it was being ended anyway, because the client
 * then discards its set, and the publications of all later subscriptions.
 */
export function isSurplusReply (error: unknown): boolean {
  return error instanceof Error && SURPLUS_REPLY.test(error.message)
}

function observeRemovals (
  subscriptions: SubscriptionSet, onUnsubscribed: (channel: string) => void
): void {
  const remove = subscriptions.del?.bind(subscriptions)
  if (remove === undefined) return
  subscriptions.del = (kind, channel) => {
    if (kind === 'sunsubscribe') onUnsubscribed(String(channel))
    remove(kind, channel)
  }
}
