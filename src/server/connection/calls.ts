import type { DecodedCall, DecodedControl } from './decoded.ts'
import type { ConnectionItem } from './dispatch.ts'
import type { RequestHeader } from './requests/protocol.ts'

/** The calls of one connection. `procedures/` implements this, and the route creates it. */
export interface Calls {
  /** The `concurrent` mutations that have left the mailbox, and wait for `maxConcurrentCalls`. */
  readonly waitingMutations: number
  /** Stores a call in its mailbox item. What this throws becomes the call's reply. */
  begin (item: ConnectionItem, decoded: DecodedCall): void
  /** Like `begin`, for a call that has failed validation. */
  beginInvalid (item: ConnectionItem, header: RequestHeader): void
  /**
   * Acts on a message that arrives while the mailbox is busy or closed, if it is a control message.
   * Returns true if it need not be queued. A `$leave` is still queued, for what is ahead of it.
   */
  takeEarly (message: unknown): boolean
  /** Applies a message if it is a valid `$ack`, and returns whether it was. */
  takeValidAck (message: unknown): boolean
  /** Acts on a control message in its turn. Repeating one that was taken early has no effect. */
  take (control: DecodedControl): void
  /** Ends the calls that hold a topic, for `ws.unsubscribe`. */
  revoke (topic: string): void
  /** Starts the cleanups that are due between callbacks. Returns what the next one waits for. */
  startCleanups (isLast: boolean): Promise<void> | undefined
  /** Called when the connection starts closing. */
  end (): void
}
