import type { RequestRef } from '../../wire/reply.ts'
import { sendOrClose } from '../connection/requests/exchange.ts'
import { FST_WEBSOCK_STREAM_STALLED } from '../errors.ts'
import { StallAwareTimeout } from '../event-loop.ts'
import { ignoreRejection } from '../foreign-value.ts'
import type { CallScope } from './call-scope.ts'
import type { CallsOwner } from './owner.ts'

export interface PumpedCall extends CallScope {
  readonly ref: RequestRef
  disconnect (): void
}

/** A stream runs this long before it lets others run, so that its messages share a write. */
const BURST_MS = 0.1

/** Sends the messages of one stream, at the speed at which its client consumes them. */
export class StreamPump {
  readonly #connection: CallsOwner
  readonly #call: PumpedCall
  /** How many messages may be sent beyond those that were acknowledged. */
  readonly #window: number
  #sent = 0
  #acknowledged = 0
  /** Undefined before the start, and once it is done or closed. */
  #iterator: AsyncIterator<unknown> | undefined
  /** The result of the iterator's `return`. */
  #closing: Promise<unknown> | undefined
  /** Ends the current wait for the window or for the socket. */
  #wake: (() => void) | undefined

  constructor (connection: CallsOwner, call: PumpedCall, window: number) {
    this.#connection = connection
    this.#call = call
    this.#window = window
  }

  /**
   * Pulls a message when the window has room, and sends it when the socket has room. Resolves when
   * the iterator is done or the call has ended. Call `close` afterwards.
   */
  async run (messages: AsyncIterable<unknown>): Promise<void> {
    const call = this.#call
    const { io: { loop }, transport: { queue } } = this.#connection
    const iterator = this.#iterator = messages[Symbol.asyncIterator]()
    let burstEndsAt = 0
    while (!call.hasEnded) {
      const { done, value } = await iterator.next()
      if (done === true) this.#iterator = undefined
      if (call.hasWaits) await call.awaitWaits()
      // The end of the stream needs room too.
      while (!call.hasEnded && !queue.isReady) await this.#awaitSocket()
      if (call.hasEnded || done === true) return
      sendOrClose(this.#connection, call.procedure.encoder.message(call.ref, value))
      this.#sent++
      if (this.#isWindowFull && !call.hasEnded) await this.#awaitWindow()
      else if (performance.now() >= burstEndsAt) {
        // A generator that awaits nothing would otherwise starve the event loop.
        await loop.yieldIfDue()
        burstEndsAt = performance.now() + BURST_MS
      }
    }
  }

  /** Returns false for an invalid acknowledgement, which is ignored. */
  acknowledge (count: unknown): boolean {
    if (typeof count !== 'number' || !Number.isInteger(count)) return false
    if (count <= this.#acknowledged || count > this.#sent) return false
    const wasFull = this.#isWindowFull
    this.#acknowledged = count
    if (wasFull) this.#wake?.()
    return true
  }

  /** Stops pumping and calls the iterator's `return`. Settles like the first such call. */
  close (): Promise<unknown> | undefined {
    const iterator = this.#iterator
    this.#iterator = undefined
    this.#wake?.()
    if (iterator !== undefined) {
      this.#closing = (async () => iterator.return?.())()
      ignoreRejection(this.#closing)
    }
    return this.#closing
  }

  get #isWindowFull (): boolean { return this.#sent - this.#acknowledged >= this.#window }

  #awaitSocket (): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
      void this.#connection.drained().then((isOpen) => {
        if (!isOpen) this.#call.disconnect()
        resolve()
      })
    })
  }

  async #awaitWindow (): Promise<void> {
    const { io: { loop }, tasks } = this.#connection
    const { stallTimeoutMs: ms } = this.#call.procedure
    const stall = (): void => this.#call.revoke(new FST_WEBSOCK_STREAM_STALLED(ms))
    const timeout = ms === Infinity ? undefined : new StallAwareTimeout(loop, ms, stall)
    tasks.stalled++
    await new Promise<void>((resolve) => { this.#wake = resolve })
    tasks.stalled--
    timeout?.stop()
  }
}
