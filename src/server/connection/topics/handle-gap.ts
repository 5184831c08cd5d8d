import type { AnyContext } from '../../handler/context.ts'
import type { ConnectionCore } from '../core.ts'
import type { DeferredSends } from '../deferred-sends.ts'
import type { SystemItem } from '../mailbox/system-message.ts'

export interface GapOwner extends ConnectionCore {
  readonly state: unknown
  readonly context: AnyContext
  readonly deferredSends: DeferredSends
  readonly membership: { readonly topics: ReadonlySet<string>, readonly isFollowing: boolean }
  report (error: unknown, callback: string): void
}

/** Calls `handleGap`, and returns its result. */
export function handleGap (connection: GapOwner, item: SystemItem): unknown {
  const { context, deferredSends, route: { dispatch }, state } = connection
  // A broadcast would otherwise overtake the data that the callback loads, which then replaces it.
  deferredSends.holdOldTopics()
  const run = (): unknown => dispatch.handleGap(item, state, context)
  return item.retry === undefined ? run() : retryOnFailure(connection, run, item.retry)
}

/**
 * A mere suspicion must not close a healthy connection. A database outage often comes with a crash,
 * and the client could not reconnect during it.
 *
 * A callback that has changed its topics still closes it. It may have left the old ones without
 * subscribing again, or have subscribed ahead of the access check that has now failed.
 */
async function retryOnFailure (
  connection: GapOwner, run: () => unknown, retry: () => void
): Promise<unknown> {
  const { deferredSends, membership } = connection
  const { isFollowing, topics } = membership
  try {
    return await run()
  } catch (error) {
    const hasChangedTopics = membership.topics.symmetricDifference(topics).size > 0 ||
      membership.isFollowing !== isFollowing || deferredSends.cursors.length > 0
    if (connection.isClosing || hasChangedTopics || isDenial(error)) throw error
    connection.report(error, 'handleGap')
    retry()
    return undefined
  }
}

/** True for the error of an access check, as opposed to a failure of the server. */
function isDenial (error: unknown): boolean {
  const { statusCode } = Object(error) as { statusCode?: unknown }
  return typeof statusCode === 'number' && statusCode >= 400 && statusCode < 500
}
