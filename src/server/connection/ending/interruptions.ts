import { closeCodes } from '../../../wire/close-codes.ts'
import type { Delivery } from '../mailbox/delivery.ts'
import type { ConnectionItem } from '../mailbox/dispatch.ts'
import { endings } from './ending.ts'
import type { EndingOwner } from './owner.ts'
import type { Termination } from './termination.ts'

/**
 * Decides what becomes of an item that the ending overtakes after it has left the mailbox, and
 * counts its message if that is lost.
 */
export class Interruptions {
  readonly #connection: EndingOwner
  readonly #termination: Termination

  constructor (connection: EndingOwner, termination: Termination) {
    this.#connection = connection
    this.#termination = termination
  }

  /** An item does not reach its callback. */
  itemDiscarded (item: ConnectionItem): void { this.#termination.backlog.countDiscarded(item) }

  /** A message does not reach its callback, although its validation has finished. */
  validatedMessageDiscarded (): void { this.#termination.backlog.countHeld() }

  /** Whether an item that has just found a deadline due is part of a backlog that is handled. */
  survivesDeadline (): boolean {
    const { holdsMessage, mailbox } = this.#connection
    const { awaitsReplies, backlog } = this.#termination
    // A message that waits for the final receipt may yet run, so an info ahead of it must too.
    const mayRunLater = awaitsReplies && !mailbox.dropped && (holdsMessage || mailbox.frames > 0)
    return mayRunLater || backlog.exists
  }

  /** Returns false if the message that a `guard` has accepted must not be handled after all. */
  admitAccepted ({ call }: Delivery): boolean {
    const { closeSignal, mailbox } = this.#connection
    const { backlog } = this.#termination
    if (mailbox.dropped) {
      backlog.countHeld()
      return false
    }
    if (!closeSignal.isAbortVisible) return true
    // The guard may have given up at the abort, and so skipped its check.
    call?.reject(true)
    if (backlog.handsBackHeld) {
      backlog.countHeld()
      backlog.drop()
    } else backlog.cut('check')
    return false
  }

  /**
   * Closing has rejected a `ws.ask` that `init` awaited. No other callback may run: there is no
   * state, and the question may have been the client's authentication.
   */
  initInterrupted (): void {
    this.#termination.backlog.noteLoss()
    this.#termination.backlog.drop()
  }

  /**
   * Closing has cut short the handling of a message, for example by rejecting its `ws.ask`. A
   * shutdown with `shutdownMessages: 'finish'` promises to handle every message, and so does a
   * rejected frame. There it counts as unhandled. Other closes promise nothing.
   */
  messageInterrupted (): void {
    const isPromised =
      this.#termination.finishing !== undefined || this.#connection.transport.holdsUntilClose
    if (isPromised) this.#connection.messagesUnhandled++
  }

  /** `ws.signal` has aborted a callback. That is reported only if it costs a message. */
  callbackAborted (callback: Delivery['callback'], error: unknown): void {
    const connection = this.#connection
    const termination = this.#termination
    const isDraining = termination.phase === 'draining'
    const losesOwnMessage = callback === 'guard' && this.guardAborted()
    // Only a stall aborts the handler of a shutdown, or of a backlog that has not been dropped.
    const hasStalled = isDraining || (termination.hadBacklog && !connection.mailbox.dropped)
    const unhandledBefore = connection.messagesUnhandled
    // The callback may have checked access or loaded the state, so nothing may run after it. An
    // expiry still has to answer the writes that are running.
    if (isDraining) termination.shutdown.closeNow()
    else if (termination.awaitsReplies) termination.backlog.drop()
    else termination.end(endings.failure(error, closeCodes.internalError))
    const losesLaterMessages = connection.messagesUnhandled > unhandledBefore
    const isCutShort = callback === 'handleIn' && hasStalled
    if (losesOwnMessage || losesLaterMessages || isCutShort) connection.report(error, callback)
  }

  /**
   * Counts the message of a `guard` that `ws.signal` has aborted. Returns whether the abort has
   * caused the loss: a close by the server, such as a kick, drops that message anyway.
   */
  guardAborted (): boolean {
    const { backlog } = this.#termination
    backlog.countHeld()
    return !this.#connection.mailbox.dropped && !backlog.handsBackHeld
  }
}
