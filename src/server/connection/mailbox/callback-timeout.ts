import type { AsyncContext } from '../../scheduling/async-context.ts'
import { FST_WEBSOCK_CALLBACK_TIMEOUT } from '../../errors.ts'
import { ProgressTimeout, SLOW_PEER_MS } from '../../transport/progress.ts'
import { closeCodes } from '../../../wire/close-codes.ts'
import type { ConnectionCore } from '../core.ts'
import type { Delivery } from './delivery.ts'

export interface CallbackTimeoutOwner extends ConnectionCore, Pick<AsyncContext, 'enter'> {
  readonly callbackAsks: boolean
  readonly hasRunningTasks: boolean
  report (error: unknown, callback: string, procedure?: string): void
  reportAndFail (error: unknown, by: string): void
  fail (error: unknown, code: number): void
}

const REMEDY = ', while messages or infos were queued after it. Give what it awaits a timeout, ' +
  'move slow work into a ws.run(…) task or a `concurrent` procedure, or raise `callbackTimeoutMs`'
const INPUT_REMEDY = ', while the inputs of its connection\'s running calls were above their ' +
  'limit. Send fewer large calls at a time, or raise `maxMailboxBytes`'

/**
 * Closes a connection whose mailbox is blocked by a hung callback. Only `initTimeoutMs` has a
 * timer. For `callbackTimeoutMs`, the heartbeat calls `check`, which adds up the time in between.
 *
 * Sending restarts the time. But all senders share one `ws`. An AsyncLocalStorage would cost time
 * in every callback, and a timer would inherit the store of the callback that started it. So that
 * no other sender hides a hang, sending counts only on a connection that shows no sign of one.
 * A timer that sends only while a callback awaits, and never between two, passes for that callback.
 *
 * The cleanups of `call.defer` also delay the mailbox, but `terminateTimeoutMs` limits them.
 */
export class CallbackTimeout {
  readonly #connection: CallbackTimeoutOwner
  /** The delivery whose async callback is running. */
  #delivery: Delivery | undefined
  /** How long that callback has blocked the mailbox. Undefined until a check finds that it does. */
  #blockedMs: number | undefined
  /** Positive while a timer or listener is presumed to send, because it has done so recently. */
  #otherSenderMs = 0
  #checkedAt: number | undefined
  #initTimer: ProgressTimeout | undefined

  constructor (connection: CallbackTimeoutOwner) {
    this.#connection = connection
  }

  /** The delivery whose async callback is running, unless that is `init`. */
  get delivery (): Delivery | undefined { return this.#delivery }

  /** Called when a callback has returned a promise. */
  start (delivery: Delivery): void {
    if (delivery.callback !== 'init') this.#delivery = delivery
    else if (this.#connection.mayAcquire('wait')) this.#awaitInit()
  }

  stop (): void {
    this.#delivery = undefined
    this.#blockedMs = undefined
    if (this.#initTimer !== undefined) this.stopInitTimer()
  }

  /** On a closing connection, the time limit of its ending applies instead. */
  stopInitTimer (): void {
    this.#initTimer?.stop()
    this.#initTimer = undefined
  }

  #awaitInit (): void {
    const { limits: { initTimeoutMs }, io: { loop }, transport: { queue } } = this.#connection
    const fail = (): void => {
      const error = new FST_WEBSOCK_CALLBACK_TIMEOUT('init', initTimeoutMs, '')
      this.#connection.reportAndFail(error, 'init')
    }
    // `init` may send more than the peer can read in that time, so progress extends the timeout.
    this.#initTimer = new ProgressTimeout(queue, loop, initTimeoutMs, Infinity, () => {
      if (queue.bytesTaken === -1) return fail()
      // A peer that is still reading can show no progress for this long.
      this.#initTimer = new ProgressTimeout(queue, loop, SLOW_PEER_MS, Infinity, fail)
    })
  }

  /** Called when the app sends through `ws`, except from the synchronous part of a callback. */
  noteSend (): void {
    const { callbackRuns, hasRunningTasks, limits } = this.#connection
    if (hasRunningTasks) return
    if (!callbackRuns) this.#otherSenderMs = limits.callbackTimeoutMs
    else if (this.#otherSenderMs === 0) this.#blockedMs = undefined
  }

  /** `now` is in milliseconds, on a clock that excludes event loop stalls. */
  check (now: number): void {
    const { limits: { callbackTimeoutMs }, mailbox, phase } = this.#connection
    const delivery = this.#delivery
    const elapsedMs = now - (this.#checkedAt ?? now)
    this.#checkedAt = now
    if (delivery === undefined) {
      this.#otherSenderMs = Math.max(0, this.#otherSenderMs - elapsedMs)
      return
    }
    // In a shutdown, the time limit of the ending applies instead.
    if (callbackTimeoutMs === 0 || phase !== 'open') return
    if (mailbox.length === 0 || this.#waitsForClient(delivery)) return
    this.#blockedMs = this.#blockedMs === undefined ? 0 : this.#blockedMs + elapsedMs
    if (this.#blockedMs >= callbackTimeoutMs) this.#connection.enter(this.#fail, this, delivery)
  }

  /**
   * Whether the client decides how long the callback takes. That only pauses the time, because the
   * question or the wait for `drained` may be a task's.
   */
  #waitsForClient ({ call }: Delivery): boolean {
    const { callbackAsks, mailbox, transport } = this.#connection
    // A full mailbox pauses reading, so the cancellation of a call would never arrive.
    // A concurrent call may be meant to last, which must not let its client block the infos.
    const isAwaitedCall = call?.isAwaited === true && call.isTask !== true && !mailbox.full
    return isAwaitedCall || callbackAsks || transport.queue.hasDrainWaiters
  }

  #fail ({ callback, call }: Delivery): void {
    const connection = this.#connection
    const path = call?.procedure?.path
    const isProcedure = path !== undefined && callback !== 'guard'
    const remedy = call?.isTask === true ? INPUT_REMEDY : REMEDY
    const error = new FST_WEBSOCK_CALLBACK_TIMEOUT(
      isProcedure ? path : callback, connection.limits.callbackTimeoutMs, remedy
    )
    connection.report(error, isProcedure ? 'procedure' : callback, path)
    connection.fail(error, closeCodes.internalError)
  }
}
