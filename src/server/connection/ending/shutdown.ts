import type { CloseFrame } from '../../handler/result.ts'
import type { Backlog } from './backlog.ts'
import { endings, type Ending } from './ending.ts'
import { Finishing } from './finishing.ts'
import type { EndingOwner } from './owner.ts'
import type { Work, WorkTimeout } from './work-timeout.ts'

/** What a shutdown needs from `Termination`, which documents each member. */
export interface ShutdownOwner {
  readonly ending: boolean
  readonly hasCause: boolean
  readonly backlog: Backlog
  beginDraining (work: Work, drainLeftMs: number | undefined): WorkTimeout
  abortStalledWork (): void
  end (cause: Ending): void
  abandonWork (hasBacklog: boolean): void
}

/**
 * Closes one connection gracefully, in a drain of the app or for a restart of this connection
 * alone. That is only a plan: until it closes the connection, any other cause replaces it.
 */
export class Shutdown implements Work {
  /** Set when the phase `draining` begins. */
  plan: Ending | undefined
  /** Set then too, on a route with `shutdownMessages: 'finish'`. */
  finishing: Finishing | undefined
  readonly #connection: EndingOwner
  readonly #termination: ShutdownOwner
  /** Whether the app's `onClose` hooks may follow, and close what a running write needs. */
  #awaitsWrites = false
  #isRestarting = false

  constructor (connection: EndingOwner, termination: ShutdownOwner) {
    this.#connection = connection
    this.#termination = termination
  }

  /** Whether a drain waits for a running write, as Fastify does for a request. */
  get awaitsWrite (): boolean { return this.#awaitsWrites && this.#connection.runsWrite }

  /** Called when a drain begins, which may reach the batch of this connection much later. */
  drainBegan (): void {
    const { limits, transport } = this.#connection
    transport.hurryClose()
    this.#awaitsWrites = limits.shutdownMessages === 'finish'
  }

  /**
   * Lets the running callback, a queued `handleDrain` and running tasks finish, and then closes.
   * With `shutdownMessages: 'finish'`, it also waits for the client's messages. `drainLeftMs` is
   * the time until the drain destroys the socket.
   *
   * A call that it has aborted can still send a result or a 4xx error. A callback that outlasts the
   * time limit is logged as an error and keeps running, and `handleDrain` is then skipped.
   */
  begin (frame: CloseFrame, drainLeftMs?: number): void {
    const { limits: { shutdownMessages }, phase, running } = this.#connection
    if (this.#termination.hasCause) return
    if (running === undefined && shutdownMessages === 'drop') this.closeNow(frame)
    else if (phase === 'open') this.#beginDraining(endings.shutdown(frame), drainLeftMs)
  }

  /** The drain's time is up. A hung connection, or one of a later batch, has no close frame yet. */
  drainTimedOut (frame: CloseFrame): void {
    this.#awaitsWrites = false
    this.closeNow(frame)
    this.#connection.transport.destroy()
  }

  /**
   * Shuts this connection down alone, so that its client reconnects. As in a drain, `handleDrain`
   * comes first, which may have to resume reading. Returns false if it is already closing.
   */
  restart (frame: CloseFrame): boolean {
    const { io: { loop }, limits: { terminateTimeoutMs: timeoutMs }, phase } = this.#connection
    if (phase !== 'open' || this.#isRestarting) return false
    this.#isRestarting = true
    this.#connection.notify({ type: 'drain', info: { timeoutMs } })
    loop.atEndOfTurn({ endTurn: () => this.begin(frame) })
    return true
  }

  /**
   * Ends with another cause, such as a stop of `handleDrain`. It sends the close frame early, but
   * still finishes the messages. A close frame that has been sent stays.
   */
  replacePlan (cause: Ending): void {
    const { reason, frame } = cause
    if (this.#connection.phase === 'open') this.#beginDraining(cause, undefined)
    const { closeFrame, transport } = this.#connection
    this.plan = { reason, frame: transport.queue.open ? frame : closeFrame }
    this.finishing?.closeEarly()
  }

  /** Closes without waiting for running work. A shutdown that has begun keeps its close frame. */
  closeNow (frame = this.#connection.closeFrame): void {
    this.#termination.backlog.noteLoss()
    this.#termination.end(this.plan ?? endings.shutdown(frame))
  }

  #beginDraining (plan: Ending, drainLeftMs: number | undefined): void {
    const connection = this.#connection
    this.plan = plan
    const timeout = this.#termination.beginDraining(this, drainLeftMs)
    connection.receipts?.shutdownBegan(!this.#isRestarting)
    if (connection.limits.shutdownMessages === 'drop') this.#termination.backlog.dropForShutdown()
    else this.finishing = new Finishing(connection, timeout)
    connection.tasks.startGracePeriod(drainLeftMs ?? Infinity)
    if (this.finishing !== undefined) connection.workEnded()
  }

  // ── the work of the phase `draining`

  wouldLose (): boolean {
    return this.finishing !== undefined && (this.awaitsWrite || this.#termination.backlog.exists)
  }

  onCheck (): void { this.finishing?.renew() }

  onStall (): void {
    if (this.finishing !== undefined) this.finishing.hasStalled = true
    this.#termination.abortStalledWork()
    // After a gap, the client must not stay with a view or an access that may be outdated.
    const isOverdue = this.#isRestarting && !this.#awaitsWrites
    if (isOverdue && !this.#termination.ending) this.finishing?.sendCloseFrame()
  }

  onWait (): void {
    const { closeSignal, mailbox, route, transport } = this.#connection
    if (this.#termination.ending) return
    const hasInput = mailbox.frames > 0 || transport.mayHaveUnread
    // A `guard` admits nothing once it can see the abort, so the client must stop sending.
    const dropsInput = route.firstCallback === 'guard' && closeSignal.isAbortVisible
    this.finishing?.halfTimePassed(this.awaitsWrite && !hasInput && !dropsInput)
  }

  onTimeout (wasAdvancing: boolean): void {
    const { limits, transport } = this.#connection
    const { awaitsOnlyClient = false, isDelivering = false, silenceMs = 0 } = this.finishing ?? {}
    // The drain reports the message that is cut off. Those behind it may never arrive.
    if (this.finishing !== undefined && transport.abandonPartialMessage()) {
      this.#connection.messagesUnhandled++
    }
    this.closeNow()
    if (!transport.hasPeerEnded) {
      // Only half: the two defaults add up to 10 s, which is when `docker stop` kills the process.
      transport.closeWithin(Math.max(0, limits.closeTimeoutMs / 2 - silenceMs))
    }
    // The handler is not to blame for a silent client, so its cleanups get their usual time.
    if (!awaitsOnlyClient) this.#termination.abandonWork(wasAdvancing || isDelivering)
  }
}
