import { isRetryable } from '../../../wire/reconnect.ts'
import { StallAwareTimeout } from '../../scheduling/event-loop.ts'
import { logDroppedBacklog } from '../log.ts'
import type { Backlog } from './backlog.ts'
import type { Ending } from './ending.ts'
import type { EndingOwner } from './owner.ts'
import { MAX_MESSAGES_MS } from './work-timeout.ts'

/** What a rejected frame needs from `Termination`, which documents each member. */
interface RejectedFrameOwner {
  readonly hasCause: boolean
  readonly reason: Ending['reason'] | undefined
  readonly backlog: Backlog
  end (cause: Ending): void
}

/**
 * A frame that the parser has rejected, such as an oversized one. It closes the connection in its
 * turn, because a client without receipts takes its oldest unanswered message for the rejected one.
 *
 * Nothing behind it is read, so its turn has come when no message is left.
 */
export class RejectedFrame {
  readonly #connection: EndingOwner
  readonly #termination: RejectedFrameOwner
  readonly #cause: Ending
  #timer: StallAwareTimeout | undefined
  #hasClosed = false

  constructor (connection: EndingOwner, termination: RejectedFrameOwner, cause: Ending) {
    this.#connection = connection
    this.#termination = termination
    this.#cause = cause
  }

  /** Closes the connection now, or waits for the earlier messages. */
  begin (): void {
    const { askedQuestions, callbackRuns, io: { loop }, receipts, transport } = this.#connection
    // A queued message may have a question, which only the next connection can answer.
    if (transport.queue.open && isRetryable(this.#cause.frame)) receipts?.holdQueued()
    if (!callbackRuns) this.closeIfDue()
    if (this.#hasClosed) return
    transport.holdUntilClose()
    askedQuestions?.end()
    if (this.#termination.hasCause) return
    // The messages may be waiting for what can no longer arrive, such as an `$ack` or a `$leave`.
    this.#timer = new StallAwareTimeout(loop, MAX_MESSAGES_MS, () => this.#timeOut())
  }

  /** Called between callbacks. */
  closeIfDue (): void {
    if (this.#hasClosed || this.#isOverruled) return
    if (!this.#termination.backlog.exists && !this.#connection.hasMutation) this.#close()
  }

  /**
   * Returns the cause to close with. Once the frame has failed a question, the app's reaction to
   * that must not hide it: a code such as 4408 would keep the client from reconnecting.
   */
  chooseCause (other: Ending): Ending {
    const isReaction = this.#connection.askedQuestions?.hasInterrupted === true
    if (!isReaction || this.#hasClosed || this.#isOverruled) return other
    this.#markClosed()
    return this.#cause
  }

  /** On a closing connection, the time limit of its ending applies instead. */
  stopTimer (): void { this.#timer?.stop() }

  /** Whether the client must get another close code. After a FIN it can still read this one. */
  get #isOverruled (): boolean {
    const { backlog, hasCause, reason } = this.#termination
    if (hasCause) return reason?.type !== 'remote'
    // The client would discard a message that the shutdown has dropped.
    return this.#connection.phase === 'draining' && backlog.isCutShort
  }

  #timeOut (): void {
    if (this.#isOverruled) return
    const connection = this.#connection
    const before = connection.messagesUnhandled
    this.#close()
    const unhandled = connection.messagesUnhandled - before
    if (unhandled > 0) logDroppedBacklog(connection.getLog, 'time', unhandled)
  }

  #close (): void {
    this.#markClosed()
    this.#termination.end(this.#cause)
  }

  #markClosed (): void {
    this.#hasClosed = true
    this.#connection.receipts?.frameRejected()
  }
}
