import type { CloseFrame } from '../../handler/result.ts'
import type { Calls } from '../calls.ts'
import type { ConnectionCore } from '../core.ts'
import type { PendingQuestions } from '../pending-questions.ts'
import type { Receipts } from '../receiving/receipts.ts'
import type { Tasks } from '../tasks.ts'
import type { WorkTimeout } from './work-timeout.ts'

export interface FinishingOwner extends ConnectionCore {
  readonly receipts: Receipts | undefined
  readonly delivered: number
  readonly messagesRead: number
  readonly startedCalls: Calls | undefined
  readonly closeFrame: CloseFrame
  readonly tasks: Tasks
  readonly questions: PendingQuestions
  readonly askedQuestions: PendingQuestions | undefined
  readonly hasPendingQuestions: boolean
  workEnded (): void
}

/**
 * The phase `draining` of a route with `shutdownMessages: 'finish'`. The mailbox stays open, so
 * this decides when the close frame is sent, and whether more messages can follow.
 *
 * The messages cannot wait for the phase `closing`, because subscriptions and infos have ended
 * there, and an info may ban the user or carry the work of a message.
 */
export class Finishing {
  /** Whether items were delivered before the latest check, and more are queued. */
  isDelivering = false
  /** Set when a stall has aborted the tasks, until the next message begins. */
  hasStalled = false
  readonly #connection: FinishingOwner
  readonly #timeout: WorkTimeout
  /** Whether half of the time limit has passed. */
  #isLate = false
  /** While it is late and only infos are left, the value of `delivered` after those infos. */
  #lastInfo: number | undefined
  #closeSentAt: number | undefined
  #begunAtLastCheck: number
  #deliveredAtLastCheck = 0

  constructor (connection: FinishingOwner, timeout: WorkTimeout) {
    this.#connection = connection
    this.#timeout = timeout
    this.#begunAtLastCheck = this.#messagesBegun
    // Infos keep their place, because one may revoke the access of the messages behind it.
    connection.mailbox.moveToFront(({ callback }) => callback === 'handleDrain')
    connection.tasks.noteEarlyCalls()
  }

  /** False for a client that gets receipts: what crosses the close frame goes back to it. */
  get awaitsCloseFrame (): boolean {
    const { mailbox, receipts, transport } = this.#connection
    return receipts === undefined && !mailbox.closed && !transport.hasPeerEnded
  }

  get expectsMessages (): boolean {
    const { mailbox, receipts, transport } = this.#connection
    return receipts?.hasPaused !== true && !mailbox.closed && !transport.hasPeerEnded
  }

  /** Whether the handler has done all that it could, and the response to the close frame is due. */
  get awaitsOnlyClient (): boolean {
    const { callbackRuns, mailbox, transport } = this.#connection
    return this.awaitsCloseFrame && transport.isHalfClosed && !callbackRuns && mailbox.frames === 0
  }

  /** How long the client has left the close frame unanswered, or 0 if it cannot be blamed. */
  get silenceMs (): number {
    const { io: { loop }, transport } = this.#connection
    const isSilent = this.awaitsOnlyClient && !transport.mayHaveUnread
    return isSilent && this.#closeSentAt !== undefined ? loop.now() - this.#closeSentAt : 0
  }

  /** Gives a new message or task as much time for its tasks and questions as earlier ones had. */
  workStarts (): void {
    const { askedQuestions, tasks, transport } = this.#connection
    if (this.hasStalled) this.renew()
    if (tasks.restartGracePeriod() && transport.queue.open) askedQuestions?.reopen()
  }

  /** Renews the time of a backlog that has advanced. A client cannot do that by itself. */
  renew (): void {
    const { callbackRuns, delivered, mailbox, tasks, transport } = this.#connection
    const timeout = this.#timeout
    this.isDelivering = mailbox.length > 0 && delivered > this.#deliveredAtLastCheck
    this.#deliveredAtLastCheck = delivered
    const hasAdvanced = this.#messagesBegun > this.#begunAtLastCheck
    const waits = this.#messagesWaiting > 0 || transport.mayHaveUnread
    this.#begunAtLastCheck = this.#messagesBegun
    if (!hasAdvanced || !(callbackRuns || waits)) return
    const { leftMs } = timeout
    timeout.advance()
    timeout.restart()
    // The calls and tasks of the remaining messages need the time too.
    if (this.hasStalled || timeout.leftMs > leftMs) tasks.startGracePeriod(timeout.leftMs)
    this.hasStalled = false
  }

  get #messagesBegun (): number { return this.#connection.messagesRead - this.#messagesWaiting }

  get #messagesWaiting (): number {
    const { mailbox, startedCalls } = this.#connection
    return mailbox.frames + (startedCalls?.waitingMutations ?? 0)
  }

  /**
   * Called after each half of `terminateTimeoutMs`. Only the close frame keeps a backlog from
   * growing, but no reply can follow it. `awaitsOnlyReply` is true if there is no backlog to stop.
   */
  halfTimePassed (awaitsOnlyReply: boolean): void {
    if (!this.#isLate) {
      this.#isLate = true
      this.#connection.receipts?.shutdownIsLate()
      this.#connection.workEnded()
    } else if (this.#connection.receipts !== undefined || !awaitsOnlyReply) this.closeEarly()
  }

  /** Called between callbacks, whenever the connection may have become idle. */
  advance (): void {
    const { delivered, mailbox, receipts, transport } = this.#connection
    if (mailbox.closed) return
    // Infos may never end, for example when each one posts the next.
    const hasOnlyLateInfos = this.#isLate && this.#hasOnlyInfos
    this.#lastInfo = hasOnlyLateInfos ? this.#lastInfo ?? delivered + mailbox.length : undefined
    if (transport.queue.open && this.#isCloseFrameDue) {
      if (receipts?.hasPaused === false) receipts.askToPause()
      else this.sendCloseFrame()
    }
    if (this.#hasOnlyNewInfos && !this.expectsMessages) mailbox.seal()
  }

  /**
   * Stops a plain client, whose queued messages are still handled. After a final receipt they would
   * not be, so there the frame waits until it is due.
   */
  closeEarly (): void {
    const { receipts } = this.#connection
    if (receipts === undefined) this.sendCloseFrame()
    else if (this.#isLate) receipts.shutdownIsLate()
  }

  /**
   * Does nothing if one has been sent. A plain client's messages are still read and handled, with
   * all limits in force. Their callbacks can broadcast, but their replies are discarded.
   *
   * The FIN waits for the mailbox, so that a client cannot overtake its own messages on another
   * node. If nothing arrives in time, the messages in transit cannot be counted or logged.
   */
  sendCloseFrame (): void {
    const { closeFrame, io: { loop }, questions, receipts, transport } = this.#connection
    this.#closeSentAt ??= loop.now()
    receipts?.end(closeFrame)
    questions.end()
    transport.halfClose(closeFrame.code, closeFrame.reason)
  }

  /** A task that has not been cancelled may still post the result of a message. */
  get #hasOnlyInfos (): boolean {
    const { mailbox, tasks } = this.#connection
    return mailbox.length > 0 && mailbox.frames === 0 && (!tasks.running || tasks.awaitsCancelled)
  }

  get #hasOnlyNewInfos (): boolean {
    return this.#lastInfo !== undefined && this.#connection.delivered >= this.#lastInfo
  }

  /**
   * No reply can follow the close frame, so it waits until the connection is idle. But nothing else
   * stops a client without receipts. So after half of the time it waits only for `handleDrain`
   * and for the calls that preceded the shutdown.
   */
  get #isCloseFrameDue (): boolean {
    const { hasPendingQuestions, mailbox, receipts, tasks, transport } = this.#connection
    const hasInput = mailbox.length > 0 || transport.awaitsTurn
    if (!hasInput && !hasPendingQuestions && !tasks.running) return true
    if (!this.#isLate) return false
    // A client that does not read would keep its queued messages from being handled.
    if (mailbox.frames > 0 && transport.queue.overHighWaterMark) return true
    if (tasks.hasEarlyCalls || mailbox.first?.callback === 'handleDrain') return false
    return receipts === undefined || this.#hasOnlyNewInfos
  }
}
