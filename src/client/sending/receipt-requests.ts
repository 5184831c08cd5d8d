import type { Reconnector } from '../connection/reconnector.ts'
import { startTimer, type Timer } from '../environment.ts'
import { MAX_DELAYS, REQUEST_DELAY_MS, STEADY_BYTES, UPLOAD_BYTES } from './limits.ts'

/** What the requests need from the `Ledger`, which documents each member. */
interface RequestingLedger {
  readonly hasReceipts: boolean | undefined
  readonly token: string
  readonly bytes: number
  readonly expectsResponses: boolean
  giveUp (): void
}

export interface RequestsOwner {
  readonly connection: Reconnector
  /** The `maxBufferedBytes` option. */
  readonly maxBytes: number
}

/**
 * Decides when a connection asks for a receipt: a second after a message, unless an upload has
 * just begun. If the process exits with an upload in its socket, a receipt would reset the socket.
 */
export class ReceiptRequests {
  /** When the latest request was sent, by `performance.now`. */
  sentAt = 0
  /** Whether the server has sent a message during the current delay. */
  isServerSending = false
  readonly #ledger: RequestingLedger
  readonly #owner: RequestsOwner
  /** The last frame before the latest request, and before each one without a response. */
  #covered = -1
  #unanswered: number[] = []
  /** The bytes of the messages since the latest request, and of those in the current delay. */
  #newBytes = 0
  #recentBytes = 0
  /** True while an upload goes on that is no longer spared the receipts. */
  #isSteady = false
  #delayTimer: Timer | undefined
  #burstTimer: Timer | undefined

  constructor (ledger: RequestingLedger, owner: RequestsOwner) {
    this.#ledger = ledger
    this.#owner = owner
  }

  /** The last frame that has to arrive before the server responds. */
  get oldestUnanswered (): number {
    return this.#unanswered[0] ?? Infinity
  }

  /** Must be called for each message. */
  add (bytes: number): void {
    this.#newBytes += bytes
    this.#recentBytes += bytes
    if (!this.#delayTimer) this.#startDelay(1)
    // After the running code, so that the request is behind the whole burst.
    if (this.#newBytes > (this.#isSteady ? STEADY_BYTES : this.#owner.maxBytes / 4)) {
      this.#burstTimer ??= startTimer(() => {
        this.#burstTimer = undefined
        this.#sendIfNeeded()
      }, 0)
    }
  }

  /** Asks for a receipt. Before the first one, a ping frame finds out whether any will come. */
  send (): void {
    const { connection } = this.#owner
    const { hasReceipts, token } = this.#ledger
    if (!hasReceipts && this.#unanswered.length > 0) return
    this.#covered = connection.framesSent
    this.#unanswered.push(this.#covered)
    this.#newBytes = 0
    this.sentAt = performance.now()
    if (hasReceipts) connection.send(token)
    else connection.sendPingFrame()
  }

  /** Makes sure that a receipt follows when the server has handled this frame. */
  cover (frame: number): void {
    if (frame > this.#covered) this.send()
  }

  /** Forgets the requests that are among the frames that the server has read. */
  answered (read: number): void {
    this.#unanswered = this.#unanswered.filter((frame) => frame >= read)
  }

  /** Must be called for the first receipt, before which no request has asked for one. */
  restart (): void {
    this.#covered = -1
    this.#unanswered = []
    this.#newBytes = 0
    if (this.#ledger.bytes > 0) this.add(this.#ledger.bytes)
  }

  stop (): void {
    clearTimeout(this.#delayTimer)
    clearTimeout(this.#burstTimer)
    this.#delayTimer = this.#burstTimer = undefined
  }

  /** `count` is the number of this delay, among those that have followed each other. */
  #startDelay (count: number): void {
    this.#recentBytes = 0
    this.isServerSending = false
    this.#delayTimer = startTimer(() => this.#endDelay(count), REQUEST_DELAY_MS)
  }

  #endDelay (count: number): void {
    this.#delayTimer = undefined
    if (!this.#ledger.expectsResponses) {
      // A foreign server may never send a frame.
      const mayWait = count < MAX_DELAYS && this.#ledger.bytes <= this.#owner.maxBytes
      return mayWait ? this.#startDelay(count + 1) : this.#ledger.giveUp()
    }
    const isUploading = this.#recentBytes > UPLOAD_BYTES
    // A server that keeps sending would reset the socket anyway. In the first delay, it may greet.
    const isSpared = count < MAX_DELAYS && !(count > 1 && this.isServerSending)
    this.#isSteady = isUploading && (this.#isSteady || !isSpared)
    if (isUploading) this.#startDelay(count + 1)
    if (!isUploading || this.#isSteady) this.#sendIfNeeded()
  }

  #sendIfNeeded (): void {
    if (this.#newBytes > 0 && this.#ledger.bytes > 0) this.send()
    else this.#newBytes = 0
  }
}
