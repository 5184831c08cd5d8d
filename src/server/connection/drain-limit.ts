import { MAX_BACKLOG_MS } from './closing-timeout.ts'
import type { ConnectionCore } from './core.ts'
import type { Tasks } from './tasks.ts'

export interface DrainLimitOwner extends ConnectionCore {
  readonly messagesRead: number
  readonly waitingMutations: number
  readonly tasks: Tasks
}

/**
 * The time limit of a shutdown that finishes a connection's messages. It is `terminateTimeoutMs`,
 * and starts again at each check that finds a backlog that has advanced.
 */
export class DrainLimit {
  /** The time until the next `check`, or 0 once the limit has expired. */
  waitMs: number
  readonly #connection: DrainLimitOwner
  /** The time beyond which the limit is not extended. */
  #deadline: number
  #leftMs: number
  #begunAtLastCheck: number

  /** `drainLeftMs` is the time until the drain destroys the socket. */
  constructor (connection: DrainLimitOwner, drainLeftMs: number) {
    const { io: { loop }, limits: { terminateTimeoutMs } } = connection
    this.#connection = connection
    this.#deadline = loop.now() + Math.min(MAX_BACKLOG_MS, drainLeftMs)
    this.#leftMs = terminateTimeoutMs
    this.#begunAtLastCheck = this.#messagesBegun
    this.waitMs = Math.min(terminateTimeoutMs, drainLeftMs) / 2
  }

  /** Leaves at most one `terminateTimeoutMs` from now. */
  limit (): void {
    const { io: { loop }, limits: { terminateTimeoutMs } } = this.#connection
    this.#deadline = Math.min(this.#deadline, loop.now() + terminateTimeoutMs)
  }

  /** Call it when `waitMs` has passed. */
  check (): void {
    const { io: { loop }, limits: { terminateTimeoutMs }, tasks } = this.#connection
    const hasAdvanced = this.#messagesBegun > this.#begunAtLastCheck
    const renewedMs = Math.min(terminateTimeoutMs, this.#deadline - loop.now())
    this.#begunAtLastCheck = this.#messagesBegun
    this.#leftMs -= this.waitMs
    if (hasAdvanced && this.#hasBacklog && renewedMs > this.#leftMs) {
      this.#leftMs = renewedMs
      // The calls and tasks of the remaining messages need the time too.
      tasks.startGracePeriod(renewedMs)
    }
    this.waitMs = Math.min(this.#leftMs, terminateTimeoutMs / 2)
  }

  get #messagesBegun (): number {
    const { mailbox, messagesRead, waitingMutations } = this.#connection
    return messagesRead - mailbox.frames - waitingMutations
  }

  /** False if the server only waits for the client, which cannot extend the limit by itself. */
  get #hasBacklog (): boolean {
    const { callbackRuns, mailbox, transport, waitingMutations } = this.#connection
    return callbackRuns || mailbox.frames > 0 || waitingMutations > 0 || transport.mayHaveUnread
  }
}
