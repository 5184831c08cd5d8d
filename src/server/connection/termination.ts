import { setMaxListeners } from 'node:events'
import { FST_WEBSOCK_CALLBACK_TIMEOUT, FST_WEBSOCK_INVALID_ADDRESS } from '../errors.ts'
import { TimeLimit } from '../event-loop.ts'
import { isThenable } from '../foreign-value.ts'
import { ProgressTimeout, SLOW_PEER_MS } from '../transport/progress.ts'
import { closeCodes } from '../../wire/close-codes.ts'
import type { Connection } from './connection.ts'

const BEFORE_TERMINATE =
  '. `terminate` is called after it and cannot end it: listen to `ws.signal`'

const REPLACED = { code: closeCodes.policyViolation, reason: 'replaced' }

/**
 * The end of one connection: aborts the signal, waits for the running callback and tasks, calls
 * `terminate` exactly once, and reports that the connection has ended.
 *
 * `terminate` needs a state, so it is called only after `init` has returned.
 */
export class Ending {
  readonly #connection: Connection
  #abort: AbortController | undefined
  #aborted = false
  #terminated = false
  #terminateSettled = false
  /** `terminate` has run to its end, or is never called. */
  #isOver = false
  /** No message was dropped because the server closes, or because its time was up. */
  #isWhole = true
  #waiters: Array<(isWhole: boolean) => void> | undefined
  #socketClosed = false
  #timer: TimeLimit | undefined
  #initTimer: ProgressTimeout | undefined

  constructor (connection: Connection) {
    this.#connection = connection
  }

  get signal (): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController()
      // A handler may add a listener for each wait, so many listeners are not a leak.
      setMaxListeners(0, this.#abort.signal)
      if (this.#aborted) this.#abort.abort()
    }
    return this.#abort.signal
  }

  /**
   * Starts the time limit of `init`, which has returned a promise. Not while the connection ends:
   * then `terminateTimeoutMs` is the limit.
   */
  awaitInit (): void {
    const connection = this.#connection
    if (connection.ending) return
    const { limits: { initTimeoutMs }, appIo: { loop }, transport: { queue } } = connection
    const fail = (): void => {
      const error = new FST_WEBSOCK_CALLBACK_TIMEOUT('init', initTimeoutMs, '')
      connection.report(error, 'init')
      connection.fail(error, closeCodes.internalError)
    }
    // `init` may send more than the peer can take in that time.
    this.#initTimer = new ProgressTimeout(queue, loop, initTimeoutMs, Infinity, () => {
      if (queue.bytesTaken === -1) return fail()
      this.#initTimer = new ProgressTimeout(queue, loop, SLOW_PEER_MS, Infinity, fail)
    })
  }

  initSettled (): void { this.#initTimer?.stop() }

  /** Begins the end by `shutDownNow` when `terminateTimeoutMs` have passed, if not before. */
  delay (): void {
    const { terminateTimeoutMs, closeTimeoutMs } = this.#connection.limits
    this.#timer = this.#limit(terminateTimeoutMs, () => {
      this.#connection.shutDownNow()
      // Half the time: `docker stop` waits 10 s, the sum of both defaults, before it kills.
      this.#connection.transport.closeWithin(closeTimeoutMs / 2)
      this.#giveUpWork()
    })
  }

  /** Aborts the signal, perhaps before the end. */
  abort (): void {
    this.#aborted = true
    this.#abort?.abort()
  }

  /** Begins the end. `works`: `terminate` is called after `workEnded`, or after its time limit. */
  begin (works: boolean): void {
    this.#timer?.stop()
    this.#initTimer?.stop()
    this.#connection.telemetry.connectionEnds(this.#connection)
    this.abort()
    if (!works) return this.#terminate()
    const halfMs = this.#connection.limits.terminateTimeoutMs / 2
    this.#timer = this.#limit(halfMs, () => {
      this.#timer = this.#limit(halfMs, () => this.#giveUpWork())
      this.#connection.stopWaitingForPeer()
    })
  }

  /** Stops waiting for the running callback or task. */
  #giveUpWork (): void {
    if (this.#terminated) return
    this.#timer?.stop()
    this.#isWhole = false
    this.#connection.mailbox.close()
    const { running, limits } = this.#connection
    if (running !== undefined) {
      const error = new FST_WEBSOCK_CALLBACK_TIMEOUT(
        running, limits.terminateTimeoutMs, BEFORE_TERMINATE
      )
      this.#connection.report(error, running)
    }
    // Without a state `terminate` cannot run. It runs when `init` returns, but is not awaited.
    if (this.#connection.hasState) this.#terminate()
    else this.#settle()
  }

  /** The server closes, and is about to drop the messages that wait. */
  dropMessages (): void { if (this.#connection.mailbox.frames > 0) this.#isWhole = false }

  /** Called when all work is done that ran or waited when the end began. */
  workEnded (): void {
    // Too late: the timer now belongs to `terminate`.
    if (this.#terminated) return
    this.#timer?.stop()
    this.#terminate()
  }

  /**
   * Ends the connection as if its peer had, because the peer has another one. Resolves when
   * `terminate` has run, however long that takes: with true when all messages were handled before.
   * Throws when the running callback calls it.
   */
  replace (): Promise<boolean> {
    const connection = this.#connection
    if (connection.mailbox.delivers) {
      const own = 'that of its own connection: this callback would wait for itself'
      throw new FST_WEBSOCK_INVALID_ADDRESS(own)
    }
    // What has arrived is read first, and no handler runs within the caller.
    connection.appIo.loop.atEndOfTurn({
      endTurn: () => {
        if (connection.ending) return
        // First: nothing can be sent after `terminate`, which may be called at once.
        connection.transport.close(REPLACED.code, REPLACED.reason)
        connection.peerEnded(closeCodes.abnormal, REPLACED.reason, REPLACED)
      }
    })
    return this.#whenOver()
  }

  #whenOver (): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#isOver) resolve(this.#isWhole)
      else (this.#waiters ??= []).push(resolve)
    })
  }

  socketClosed (): void {
    this.#socketClosed = true
    this.#endWhenDone()
  }

  #terminate (): void {
    const connection = this.#connection
    const { endReason, hasState, route: { handler }, telemetry: { callbacks } } = connection
    if (this.#terminated || endReason === undefined) return
    this.#terminated = true
    if (!hasState) return this.#finish()
    connection.mailbox.close()
    // Until now answers to the peer could still be sent after its FIN.
    if (endReason.type === 'remote') connection.transport.endWriting()
    if (handler.terminate === undefined) return this.#finish()
    const call = (): unknown => handler.terminate?.(endReason, connection.state, connection.context)
    const measure = (): unknown =>
      callbacks.terminate.measure(() => connection.trace('terminate', call))
    try {
      const running = connection.enter(measure, this, undefined)
      if (isThenable(running)) return this.#wait(running)
    } catch (error) {
      connection.report(error, 'terminate')
    }
    this.#finish()
  }

  #wait (running: PromiseLike<unknown>): void {
    const { terminateTimeoutMs } = this.#connection.limits
    const report = (error: unknown): void => this.#connection.report(error, 'terminate')
    this.#timer = this.#limit(terminateTimeoutMs, () => {
      report(new FST_WEBSOCK_CALLBACK_TIMEOUT('terminate', terminateTimeoutMs, ''))
      this.#settle()
    })
    Promise.resolve(running).catch(report).finally(() => this.#finish())
  }

  #limit (ms: number, task: () => void): TimeLimit {
    return new TimeLimit(this.#connection.appIo.loop, ms, task)
  }

  #finish (): void {
    this.#isOver = true
    this.#settle()
    for (const resolve of this.#waiters ?? []) resolve(this.#isWhole)
  }

  /** Nothing waits for `terminate` any more, except `replace`. */
  #settle (): void {
    this.#timer?.stop()
    if (this.#terminateSettled) return
    this.#terminateSettled = true
    const { route: { topics }, id } = this.#connection
    // From now on the connection is not found any more.
    if (!this.#isOver || !this.#isWhole) topics.remember(id, this.#whenOver())
    this.#endWhenDone()
  }

  #endWhenDone (): void {
    if (!this.#terminateSettled || !this.#socketClosed) return
    const { telemetry, route, options } = this.#connection
    telemetry.connectionGone(this.#connection)
    route.onGone(options)
  }
}
