import { useSyncExternalStore } from 'react'
import type { ClientState } from '../client/index.ts'

/** The members of a client that do not depend on its contract. */
interface StatusSource {
  /** Calls the listener after each change of the connection state. */
  readonly subscribe: (listener: () => void) => () => void
  /** Returns the connection state. */
  readonly getSnapshot: () => ClientState
}

/**
 * Returns the status of a client's connection, and renders again when it changes. It is
 * `connecting` during server-side rendering and hydration.
 *
 * @example
 * const isOnline = useStatus(client) === 'open'
 */
export function useStatus (client: StatusSource): ClientState['status'] {
  return useSyncExternalStore<ClientState['status']>(
    client.subscribe,
    () => client.getSnapshot().status,
    () => 'connecting'
  )
}
