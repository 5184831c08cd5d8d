import { StallAwareTimeout } from '../../scheduling/event-loop.ts'
import type { ConnectionCore } from '../core.ts'
import type { ConnectionItem } from './dispatch.ts'
import { estimateSize } from './estimate-size.ts'

export interface InfoMemoryLimitOwner extends ConnectionCore {
  readonly closer: { closeSlowPeer (bufferedBytes: number): void }
}

/**
 * The limit, as a multiple of `maxBufferedBytes` or `maxMailboxBytes`, whichever is
 * larger. It is generous because sizes are estimates, and because a healthy client falls behind too
 * during a burst or a large download.
 */
const LIMIT_FACTOR = 32

/**
 * The largest share of the limit that one info counts for. An info may refer to a large object that
 * the application retains anyway. That must neither close the connection nor take long to measure.
 */
const MAX_SHARE_PER_INFO = 1 / 4

/** No client may have more than this multiple of the limit, however quickly it reads. */
const BURST_FACTOR = 8

/** During a burst, each byte that the client has read allows this many more bytes of infos. */
const CREDIT_PER_BYTE_READ = 16

/** Above the limit, a client must read fast enough to catch up within this time. */
const CATCH_UP_MS = 10_000
const RATE_CHECK_MS = 1_000

/**
 * Closes a slow reader whose queued infos use too much memory (`slowPeer: 'close'`).
 *
 * While a result or a callback is waiting for the peer, the mailbox delivers nothing. The peer's
 * own messages are then limited by pausing the socket, but infos keep arriving, and
 * `maxMailboxInfos` only limits their number. They cannot be dropped, because one may revoke the
 * client's access. So this class estimates the size of each info that arrives in that state. Other
 * infos are never measured.
 *
 * A client that reads quickly may exceed the limit during a burst. It is closed if the infos keep
 * growing while it reads next to nothing, or if it reads too slowly to catch up in `CATCH_UP_MS`.
 */
export class InfoMemoryLimit {
  readonly #connection: InfoMemoryLimitOwner
  readonly #maxBytes: number
  /** The estimated size of the measured infos that are still queued. */
  #bytes = 0
  /** The objects that have been counted, so that one which several infos share counts once. */
  #counted = new WeakSet<object>()
  /** The estimated size of all measured infos that have been delivered. */
  #deliveredBytes = 0
  /** The client's `#progress` when the infos last grew beyond half of the limit. */
  #progressAtHalf = 0
  /** The size of the infos at the end of the tick in which they exceeded the limit. */
  #burstBytes = 0
  /** Runs while the infos exceed the limit. */
  #rateTimer: StallAwareTimeout | undefined

  constructor (connection: InfoMemoryLimitOwner) {
    const { maxBufferedBytes, maxMailboxBytes } = connection.limits
    this.#connection = connection
    this.#maxBytes = LIMIT_FACTOR * Math.max(maxBufferedBytes, maxMailboxBytes)
  }

  /** Counts a queued info until it is delivered. */
  add (item: ConnectionItem): void {
    const bytes = estimateSize(item.input, this.#counted, this.#maxBytes * MAX_SHARE_PER_INFO)
    if (this.#bytes * 2 <= this.#maxBytes) this.#progressAtHalf = this.#progress
    this.#bytes += bytes
    item.onDeliver = () => this.#remove(bytes)
    // At the end of the tick, so that no callback runs inside the call that posted the info.
    if (this.#bytes > this.#maxBytes) this.#connection.io.loop.atEndOfTick(this)
  }

  #remove (bytes: number): void {
    this.#bytes -= bytes
    this.#deliveredBytes += bytes
    if (this.#bytes === 0) this.#counted = new WeakSet()
    if (this.#bytes > this.#maxBytes) return
    this.#rateTimer?.stop()
    this.#rateTimer = undefined
  }

  /**
   * A running total of what the client has consumed. Delivered infos count too, because their
   * messages may be much smaller than they are, or compressed.
   */
  get #progress (): number {
    return this.#connection.transport.queue.bytesFlushed + this.#deliveredBytes
  }

  endTick (): void {
    if (this.#connection.isClosing || this.#bytes <= this.#maxBytes) return
    if (this.#rateTimer === undefined) {
      // The client has had no chance to read during this tick, so these infos are tolerated.
      this.#burstBytes = this.#bytes
      this.#checkRateLater()
    }
    const credit = (this.#progress - this.#progressAtHalf) * CREDIT_PER_BYTE_READ
    const allowed = this.#burstBytes + this.#maxBytes * MAX_SHARE_PER_INFO + credit
    if (this.#bytes > Math.min(allowed, this.#maxBytes * BURST_FACTOR)) this.#close()
  }

  #checkRateLater (): void {
    const before = this.#progress
    this.#rateTimer = new StallAwareTimeout(this.#connection.io.loop, RATE_CHECK_MS, () => {
      if (this.#connection.isClosing) return
      const bytesPerMs = (this.#progress - before) / RATE_CHECK_MS
      const isTooSlow = bytesPerMs * CATCH_UP_MS < this.#bytes
      // If the client has caught up, the infos are only waiting for a slow callback.
      if (isTooSlow && mustMeasureInfos(this.#connection)) this.#close()
      else this.#checkRateLater()
    })
    this.#rateTimer.unref()
  }

  #close (): void {
    this.#rateTimer?.stop()
    const { closer, transport } = this.#connection
    closer.closeSlowPeer(transport.queue.bufferedBytes + this.#bytes)
  }
}

/** True while the mailbox waits for a slow peer, behind a result or a call of `ws.drained()`. */
export function mustMeasureInfos (connection: ConnectionCore): boolean {
  const { limits: { slowPeer }, transport: { queue } } = connection
  if (slowPeer !== 'close') return false
  return queue.overHighWaterMark || (queue.hasDrainWaiters && connection.callbackRuns)
}
