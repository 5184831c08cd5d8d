import type { OutgoingFrame } from '../../../wire/frame.ts'
import type { RequestRef } from '../../../wire/reply.ts'
import { sendOrClose } from '../replies/exchange.ts'
import { FST_WEBSOCK_STREAM_STALLED } from '../../errors.ts'
import { ProgressTimeout } from '../../transport/progress.ts'
import type { CallScope } from '../call-scope.ts'
import { applyAck, type StreamCounts } from './ended-streams.ts'
import type { CallsOwner } from '../owner.ts'
import type { StreamSource } from './stream-source.ts'

export interface PumpedCall extends CallScope {
  readonly ref: RequestRef
  readonly mayHaveStopped: boolean
  disconnect (): void
}

/** A stream runs this long before it lets others run, so that its messages share a write. */
const BURST_MS = 0.1

/** Sends the messages of one stream, at the speed at which its client consumes them. */
export class StreamPump {
  readonly counts: StreamCounts = { sent: 0, acknowledged: 0 }
  readonly #connection: CallsOwner
  readonly #call: PumpedCall
  /** How many messages may be sent beyond those that were acknowledged. */
  readonly #window: number
  /** Undefined until the handler has returned it. */
  #source: StreamSource | undefined
  /** Ends the current wait for the window or for the socket. */
  #wake: (() => void) | undefined

  constructor (connection: CallsOwner, call: PumpedCall, window: number) {
    this.#connection = connection
    this.#call = call
    this.#window = window
  }

  /**
   * Pulls a message when the window has room, and sends it when the socket has room. Resolves when
   * the source is done or the call has ended. Call `close` afterwards.
   */
  async run (source: StreamSource): Promise<void> {
    const call = this.#call
    const { io: { loop }, transport: { queue } } = this.#connection
    this.#source = source
    let burstEndsAt = 0
    while (!call.hasEnded) {
      const { done, value } = await source.next()
      if (done === true) source.markDone()
      if (call.hasWaits) await call.awaitWaits()
      // The end of the stream needs room too.
      while (!call.hasEnded && !queue.isReady) await this.#awaitSocket()
      if (call.mayHaveStopped) call.disconnect()
      if (call.hasEnded || done === true) return
      const frame = call.procedure.encoder.message(call.ref, value)
      sendOrClose(this.#connection, frame)
      queue.extendBufferLimit()
      this.counts.sent++
      if (this.#isWindowFull && !call.hasEnded) await this.#awaitWindow(frame)
      else if (performance.now() >= burstEndsAt) {
        // A generator that awaits nothing would otherwise starve the event loop.
        await loop.yieldIfDue()
        burstEndsAt = performance.now() + BURST_MS
      }
    }
  }

  /** Returns false for an invalid acknowledgement, which is ignored. */
  acknowledge (count: unknown): boolean {
    const wasFull = this.#isWindowFull
    if (!applyAck(this.counts, count)) return false
    if (wasFull) this.#wake?.()
    return true
  }

  /** Stops pumping and closes the source. Settles like the first such call. */
  close (): Promise<unknown> | undefined {
    this.#wake?.()
    return this.#source?.close()
  }

  get #isWindowFull (): boolean {
    return this.counts.sent - this.counts.acknowledged >= this.#window
  }

  #awaitSocket (): Promise<void> {
    const { tasks, transport: { queue } } = this.#connection
    void this.#connection.drained().then((isOpen) => {
      if (!isOpen) this.#call.disconnect()
      this.#wake?.()
    })
    // The kernel reports progress in large steps, between which any `$ack` shows it too.
    return this.#wait(() => queue.bytesTaken + tasks.acknowledgements)
  }

  async #awaitWindow (last: OutgoingFrame): Promise<void> {
    const { tasks, transport: { queue } } = this.#connection
    // The client cannot acknowledge what it is still downloading. Later traffic does not count.
    const end = queue.bytesFlushed + queue.socket.writableLength + last.data.length
    tasks.stalled++
    await this.#wait(() => queue.bytesFlushed < end ? queue.bytesTaken : -1)
    tasks.stalled--
  }

  /** Waits for `#wake`. Fails the call if `readProgress` does not change for `stallTimeoutMs`. */
  async #wait (readProgress: () => number): Promise<void> {
    const { stallTimeoutMs: ms } = this.#call.procedure
    const progress = { get bytesTaken () { return readProgress() } }
    const stall = (): void => this.#call.revoke(new FST_WEBSOCK_STREAM_STALLED(ms))
    const timeout = ms === Infinity
      ? undefined
      : new ProgressTimeout(progress, this.#connection.io.loop, ms, Infinity, stall)
    await new Promise<void>((resolve) => { this.#wake = resolve })
    timeout?.stop()
  }
}
