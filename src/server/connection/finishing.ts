import type { CloseFrame } from '../handler/result.ts'
import type { Connection } from './connection.ts'

/**
 * The phase `draining` of a route with `shutdownMessages: 'finish'`. The mailbox stays open, so
 * this decides when the close frame is sent, and whether more messages can follow. `Termination`
 * owns the phase and its time limit.
 */
export class Finishing {
  readonly #connection: Connection
  readonly #closeFrame: CloseFrame
  /** Whether the client has confirmed the handover, and so keeps its new messages. */
  #hasHandedOver = false
  /** Whether half of the time limit has passed. */
  #isLate = false
  #closeSentAt: number | undefined

  constructor (connection: Connection, closeFrame: CloseFrame) {
    this.#connection = connection
    this.#closeFrame = closeFrame
  }

  /** True even after a handover, because a client that is being closed sends what it has kept. */
  get awaitsCloseFrame (): boolean {
    const { mailbox, transport } = this.#connection
    return !mailbox.closed && !transport.hasPeerEnded
  }

  get expectsMessages (): boolean { return this.awaitsCloseFrame && !this.#hasHandedOver }

  /** Whether the handler has done all that it could, and the response to the close frame is due. */
  get awaitsOnlyClient (): boolean {
    const { callbackRuns, mailbox, transport } = this.#connection
    return this.awaitsCloseFrame && transport.isHalfClosed && !callbackRuns && mailbox.frames === 0
  }

  /** How long the client has left the close frame unanswered, or 0 if it cannot be blamed. */
  get silenceMs (): number {
    const { io: { loop }, transport } = this.#connection
    const isSilent = this.awaitsOnlyClient && !transport.readingPaused
    return isSilent && this.#closeSentAt !== undefined ? loop.now() - this.#closeSentAt : 0
  }

  start (): void {
    const { mailbox, options: { handoverToken }, tasks, transport } = this.#connection
    // Infos keep their place, because one may revoke the access of the messages behind it.
    mailbox.moveToFront(({ callback }) => callback === 'handleDrain')
    tasks.noteEarlyCalls()
    if (handoverToken !== undefined) transport.queue.sendSignal(handoverToken)
  }

  /** Takes the client's confirmation of the handover. Returns false if it has sent one before. */
  takeHandover (): boolean {
    if (this.#hasHandedOver) return false
    this.#hasHandedOver = true
    this.#connection.workEnded()
    return true
  }

  /** Gives the tasks and questions of a message as much time as those of earlier messages. */
  messageStarts (): void {
    const { askedQuestions, tasks, transport } = this.#connection
    if (tasks.restartGracePeriod() && transport.queue.open) askedQuestions?.reopen()
  }

  halfTimePassed (): void {
    this.#isLate = true
    this.#connection.workEnded()
  }

  /** Called between callbacks, whenever the connection may have become idle. */
  advance (): void {
    const { io: { loop }, mailbox, questions, transport } = this.#connection
    if (mailbox.closed) return
    if (transport.queue.open && this.#isCloseFrameDue) {
      this.#closeSentAt = loop.now()
      questions.end()
      transport.halfClose(this.#closeFrame.code, this.#closeFrame.reason)
    }
    // Infos may never end, for example when each one posts the next.
    const hasOnlyInfos = mailbox.length > 0 && mailbox.frames === 0
    if (this.#isLate && hasOnlyInfos && !this.expectsMessages) mailbox.seal()
  }

  /**
   * No reply can follow the close frame, so it waits until the connection is idle. But nothing else
   * stops a client without a handover. So after half of the time it waits only for `handleDrain`
   * and for the calls that preceded the shutdown.
   */
  get #isCloseFrameDue (): boolean {
    const { hasPendingQuestions, mailbox, options, tasks, transport } = this.#connection
    const isIdle = mailbox.length === 0 && !hasPendingQuestions && !tasks.running
    if (isIdle && (options.handoverToken === undefined || this.#hasHandedOver)) return true
    if (!this.#isLate) return false
    // A client that does not read would keep its queued messages from being handled.
    if (mailbox.frames > 0 && transport.queue.overHighWaterMark) return true
    return !this.#hasHandedOver && !tasks.hasEarlyCalls && mailbox.first?.callback !== 'handleDrain'
  }
}
