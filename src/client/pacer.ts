import { DEFAULT_MESSAGES_PER_SECOND } from './defaults.ts'

/** Rate limit closes do not slow the queue below this many messages per second. */
const MIN_RATE = 0.5
/** The messages of this much time may be sent in one burst. */
const BURST_MS = 500
/** Messages that are sent early delay the rest of the queue by about this much at most. */
const MAX_DEBT_MS = 200
/** Servers also limit bytes, so a message larger than this counts as several. */
const TYPICAL_MESSAGE_BYTES = 2000

/**
 * Limits the rate at which a backlog is sent, so that it does not trip the server's `rateLimit`.
 * It is a token bucket measured in time: at 50 messages per second, each message costs 20 ms.
 */
export class Pacer {
  readonly #configuredRate: number
  /** Messages per second. Lower than configured from a rate limit close until `recover`. */
  #rate: number
  /**
   * The lowest rate so far, which applies to joins. They are sent again on every connection, so at
   * the configured rate they would trip the same limit after each reconnect.
   */
  #lowestRate: number
  /** The time, by `performance.now`, at which the messages sent so far are paid for. */
  #paidAt = -Infinity

  constructor (messagesPerSecond = DEFAULT_MESSAGES_PER_SECOND) {
    this.#configuredRate = messagesPerSecond
    this.#rate = messagesPerSecond
    this.#lowestRate = messagesPerSecond
  }

  /** Returns the cost of a message in milliseconds. */
  costOf (bytes: number, isControl: boolean): number {
    const messages = Math.max(1, bytes / TYPICAL_MESSAGE_BYTES)
    return messages * 1000 / (isControl ? this.#lowestRate : this.#rate)
  }

  /** Returns the milliseconds until a message of this cost is due. 0 or less: it is due now. */
  delayFor (costMs: number): number {
    return this.#debtMs() + Math.min(costMs, BURST_MS)
  }

  /** Accounts for a message that is being sent. */
  charge (costMs: number): void {
    const debtMs = this.#debtMs()
    if (debtMs <= MAX_DEBT_MS) this.#paidAt = performance.now() + debtMs + costMs
  }

  /** Allows a full burst, because the server's limit starts afresh with each connection. */
  refill (): void {
    this.#paidAt = -Infinity
  }

  /** Halves the rate. An unlimited rate falls back to the default. */
  slowDown (): void {
    const slower = this.#rate === Infinity ? DEFAULT_MESSAGES_PER_SECOND : this.#rate / 2
    this.#rate = Math.min(this.#rate, Math.max(slower, MIN_RATE))
    this.#lowestRate = Math.min(this.#lowestRate, this.#rate)
  }

  /** Returns to the configured rate. */
  recover (): void {
    this.#rate = this.#configuredRate
  }

  /** Negative while there is credit for a burst. */
  #debtMs (): number {
    return Math.max(this.#paidAt - performance.now(), -BURST_MS)
  }
}
