import { closeCodes } from '../../../wire/close-codes.ts'
import type { AsyncContext } from '../../scheduling/async-context.ts'
import { checkDetail, resolveStop, type CloseFrame, type Stop } from '../../handler/result.ts'
import type { Log } from '../../logging/log.ts'
import type { ConnectionCore } from '../core.ts'
import type { Delivery } from '../mailbox/delivery.ts'
import { logStop } from '../log.ts'
import { endings } from './ending.ts'
import type { Termination } from './termination.ts'

export interface AppCloseOwner extends ConnectionCore, Pick<AsyncContext, 'enter'> {
  state: unknown
  readonly tasks: { readonly hasAborted: boolean }
  readonly membership: { releaseRevoker (): void }
  readonly getLog: Log
  readonly delivered: number
  readonly isChecking: boolean
  readonly hasCallbackReadRef: boolean
  readonly isCallbackSending: boolean
  readonly awaitedDelivery: Delivery | undefined
  readonly resultDelay: Promise<void> | undefined
  send (messages: unknown): boolean
  release (): void
  reportAndFail (error: unknown, by: string): void
}

/** A `ws.stop` that the running callback may still return. */
interface PendingStop {
  readonly result: Stop<unknown>
  /** Whether a task may have called it, so that it must not count as a stop of `handleDrain`. */
  readonly mayBeOfTask: boolean
}

/** A pending stop that replaces the result of a callback. */
export interface TakenStop {
  readonly result: Stop<unknown>
  /** Whether the callback has not returned it, so that it closes like a stop of a task. */
  readonly isForgotten: boolean
}

/** Such a stop rejects no message, so it always counts as the callback's result. */
function isStopOfDrain (
  pending: PendingStop | undefined, callback: string | undefined
): boolean {
  return callback === 'handleDrain' && pending?.mayBeOfTask === false
}

/** The app's ways to close a connection, which also reject what its client has sent. */
export class AppClose {
  readonly #connection: AppCloseOwner
  readonly #termination: Termination
  #pendingStop: PendingStop | undefined
  /** The value of `delivered` when a kick arrived during a check. */
  #kickedAt = -1

  constructor (connection: AppCloseOwner, termination: Termination) {
    this.#connection = connection
    this.#termination = termination
  }

  /** Whether `ws.stop` has been called, and has yet to close the connection. */
  get isStopping (): boolean { return this.#pendingStop !== undefined }
  /** Whether a kick has interrupted a check. The infos that precede the kick still send. */
  get isCheckKicked (): boolean { return this.#kickedAt === this.#connection.delivered }

  /** Implements `ws.close`. */
  close (code: number, reason: string): void {
    const termination = this.#termination
    this.applyPendingStop()
    termination.reject('unstarted')
    if (this.#yieldsToShutdown(code)) return termination.shutdown.closeNow()
    try {
      termination.end(endings.app(checkDetail([code, reason])))
    } catch (error) {
      // Not worth a report by now: a relay may pass on the 1005 with which its upstream has ended.
      if (termination.ending) termination.end(endings.failure(error, closeCodes.internalError))
      else this.#connection.reportAndFail(error, 'ws.close')
    }
  }

  /**
   * A 1000 from a task that the shutdown has aborted would keep the client from reconnecting. Any
   * other code is kept, because it may be a ban.
   */
  #yieldsToShutdown (code: number): boolean {
    const connection = this.#connection
    return code === closeCodes.normal && connection.phase === 'draining' &&
      connection.tasks.hasAborted
  }

  // ── stops

  /**
   * Implements `ws.stop`, which closes the connection even if nobody returns its result. A running
   * callback has until the end of the turn to return it. The first stop wins.
   *
   * It waits because a returned stop follows the callback's appends, and lets a receipt confirm its
   * message. Meanwhile `ws` sends and subscribes to nothing, and neither does a call that has read
   * `call.ws`. If the callback fails, is a procedure or runs longer, it closes like `ws.close`.
   */
  stop (result: Stop<unknown>): void {
    const { callbackRuns, io: { loop }, isCallbackSending, mailbox } = this.#connection
    if (this.isStopping || (mailbox.dropped && !this.#termination.awaitsReplies)) return
    this.#pendingStop = { result, mayBeOfTask: !isCallbackSending }
    if (callbackRuns) loop.atEndOfTurn({ endTurn: () => this.#stopWaiting() })
    else this.applyPendingStop()
  }

  /** Stops waiting for the running callback to return the pending stop. */
  #stopWaiting (): void {
    const { awaitedDelivery, io: { loop }, resultDelay } = this.#connection
    if (isStopOfDrain(this.#pendingStop, awaitedDelivery?.callback)) return
    const apply = (): void => this.#connection.enter(this.applyPendingStop, this, undefined)
    // The stop's messages may acknowledge what the callback has passed to `ws.append`.
    if (resultDelay === undefined) apply()
    // Another turn, so that a callback which has returned the stop applies it first.
    else void resultDelay.then(() => loop.atEndOfTurn({ endTurn: apply }))
  }

  /** Removes and returns the pending stop, when a callback has returned its result. */
  takePendingStop (callback: string, returned: unknown): TakenStop | undefined {
    const pending = this.#pendingStop
    if (pending === undefined) return undefined
    this.#pendingStop = undefined
    const isForgotten = pending.result !== returned && !isStopOfDrain(pending, callback)
    if (isForgotten) this.#termination.reject('unstarted')
    return { result: pending.result, isForgotten }
  }

  /** Closes for a stop that is not part of a result, if there is one. */
  applyPendingStop (): void {
    const result = this.#pendingStop?.result
    if (result === undefined) return
    const connection = this.#connection
    this.#pendingStop = undefined
    this.#termination.reject('unstarted')
    try {
      const stopped = resolveStop(result)
      if (result.hasState) connection.state = result.state
      if (result.messages !== undefined) connection.send(result.messages)
      this.applyStop(stopped, undefined)
    } catch (error) {
      connection.reportAndFail(error, 'ws.stop')
    }
  }

  /** Closes for a stop. `callback` has returned it, and is undefined if none has. */
  applyStop (stopped: ReturnType<typeof resolveStop>, callback: string | undefined): void {
    const { getLog, limits, mailbox } = this.#connection
    const termination = this.#termination
    const wasEnding = termination.ending
    const { reason, frame } = stopped
    if (reason.type === 'normal') {
      const canFinishMessages = limits.shutdownMessages === 'finish' && !mailbox.closed
      // `handleDrain` may have overtaken messages, so its stop must not drop them.
      if (callback === 'handleDrain' && canFinishMessages) {
        return termination.shutdown.replacePlan(stopped)
      }
      // A task may post that it has ended.
      const mayEndTask = callback === undefined || callback === 'handleInfo'
      if (mayEndTask && this.#yieldsToShutdown(frame.code)) return termination.shutdown.closeNow()
    }
    termination.end(stopped)
    if (!wasEnding && reason.type === 'error') logStop(getLog, reason.error, frame.code)
  }

  // ── kicks

  /**
   * Implements `ref.close`. From now on the client's items are skipped. At the end of the tick, the
   * infos that the mailbox had accepted are delivered, and the connection closes.
   *
   * A check (`init`, `guard` or a call) that it interrupts sends nothing more, except for the
   * call's reply. Other callbacks can still send a last message.
   *
   * From outside, it only limits the backlog of a client that has left.
   */
  kick (frame: CloseFrame): void {
    const { callbackRuns, delivered, isChecking, mailbox } = this.#connection
    const termination = this.#termination
    if (termination.ending && !termination.awaitsReplies) {
      termination.limitBacklog()
      if (this.#mayKickItself) this.close(frame.code, frame.reason)
      return
    }
    termination.reject('unstarted')
    if (isChecking && callbackRuns) this.#kickedAt = delivered
    if (!termination.hasCause) mailbox.seal()
    termination.endSoon(endings.app(frame), () => this.#handleLastInfos())
  }

  /** After an `await`, the only sign that a kick is a check's own is that it has read `ws.ref`. */
  get #mayKickItself (): boolean {
    const { hasCallbackReadRef, isChecking, mailbox } = this.#connection
    return mailbox.isInCallback || (isChecking && hasCallbackReadRef)
  }

  /** An idle connection handles the infos that precede a kick. The close waits for no callback. */
  #handleLastInfos (): void {
    const { mailbox, transport } = this.#connection
    // The client's messages no longer run, so nothing needs to wait for its turn.
    transport.slice.endWaits()
    if (!mailbox.busy) mailbox.endTurn()
  }

  /**
   * Like `kick`, but the client receives no further broadcast, and the backlog of one that has left
   * is dropped too. `terminate` runs at the end of the tick, outside the caller.
   */
  revoke (frame: CloseFrame): void {
    const termination = this.#termination
    if (termination.rejects === 'unhandled') return
    const connection = this.#connection
    const close = (): void => this.close(frame.code, frame.reason)
    termination.reject('unhandled')
    connection.membership.releaseRevoker()
    if (termination.ending) connection.io.loop.atEndOfTick({ endTick: close })
    else this.kick(frame)
    connection.release()
  }
}
