import type { ConnectionCore } from './core.ts'

export interface SpinGuardOwner extends ConnectionCore {
  /** The number of mailbox items delivered. */
  readonly delivered: number
}

/** More failed calls than this between two mailbox items count as a loop. */
const MAX_CALLS = 1024
/** The limit while the socket has failed, but the event that aborts the signals is still due. */
const MAX_CALLS_BEFORE_ABORT = 16

/**
 * Keeps a loop over a method of `ws` from freezing the process. On a closed connection those
 * methods fail immediately, so the loop would starve the event that is meant to end it. They are
 * `drained`, `ask`, `follow` and `subscriptionReady`.
 *
 * Yielding on every call would let `terminateTimeoutMs` expire between the last messages of a
 * client, whose callbacks may each await such a method many times.
 */
export class SpinGuard {
  readonly #connection: SpinGuardOwner
  /** The connection's `delivered` count at the latest call. */
  #delivered = -1
  #calls = 0

  constructor (connection: SpinGuardOwner) {
    this.#connection = connection
  }

  /** Counts a call that has failed, and resolves with its result: immediately, except in a loop. */
  async yieldIfLooping<Result> (result: Result): Promise<Result> {
    const { delivered, io: { loop }, phase, transport: { queue } } = this.#connection
    this.#calls = delivered === this.#delivered ? this.#calls + 1 : 1
    this.#delivered = delivered
    const limit = phase === 'open' && !queue.open ? MAX_CALLS_BEFORE_ABORT : MAX_CALLS
    if (this.#calls > limit) await loop.yieldIfDue()
    return result
  }
}
