import { DEFAULT_MESSAGES_PER_SECOND } from '../defaults.ts'

/** Rate limit closes do not slow the queue below this many messages per second. */
const MIN_RATE = 0.5
/** The messages of this much time may be sent in one burst. */
const BURST_MS = 500
/** The number of messages in a burst at the default rate. */
const DEFAULT_BURST = DEFAULT_MESSAGES_PER_SECOND * BURST_MS / 1000
/** Messages that are sent early delay the rest of the queue by about this much at most. */
const MAX_DEBT_MS = 200
/** A backlog leaves this much faster than new messages arrive, so that the sender catches up. */
const SURPLUS = 0.25
/** A rate limit close that comes later than this after the surplus has another cause. */
const CLOSE_DELAY_MS = 2000
/** Servers also limit bytes, so a message larger than this counts as several. */
const TYPICAL_MESSAGE_BYTES = 2000
/** About this many of the latest messages decide whether the pace has caused a rate limit close. */
const RECENT_MESSAGES = 10
/** Half of a burst at the default rate, so the question about the limit is never paced itself. */
const MANY_CONTROL_MESSAGES = 12

/**
 * Limits the rate at which a backlog is sent, so that it does not trip the server's `rateLimit`.
 * It is a token bucket measured in time: at 50 messages per second, each message costs 20 ms.
 * "The pacer" in README.md explains credit, the surplus and the response to a rate limit close.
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
  /**
   * Recent messages that kept to the pace, minus those that did not. While it is negative, the
   * application is what loads the server, and a lower rate would only delay the backlog.
   */
  #pacedBalance = 0
  /** How many messages of the backlog may leave early, and how many bytes they may have. */
  #creditCount = 0
  #creditBytes = 0
  /** The cancellations behind the backlog that have not earned their credit yet. */
  #cancellations = 0
  /** True once the backlog has made the server close this client for its rate limit. */
  #wasRateLimited = false
  /** When the backlog of this connection last left faster than the pace, with a surplus. */
  #surplusUsedAt = -Infinity
  /** The joins and leaves that were queued for this connection. */
  #controlCount = 0
  /** A rate that the application has set, or a 429, suggests a limit other than `rateLimit`. */
  #hasOtherLimit: boolean
  /** True when the server of this connection has said that its route has no `rateLimit`. */
  #lacksRateLimit = false

  constructor (messagesPerSecond: number | undefined) {
    this.#hasOtherLimit = messagesPerSecond !== undefined
    this.#configuredRate = messagesPerSecond ?? DEFAULT_MESSAGES_PER_SECOND
    this.#rate = this.#configuredRate
    this.#lowestRate = this.#configuredRate
  }

  /** Whether the next join should ask if the route has a `rateLimit`. */
  get asksLimit (): boolean {
    if (this.#hasOtherLimit || this.#lacksRateLimit) return false
    return this.#controlCount >= MANY_CONTROL_MESSAGES
  }

  /** Whether joins, and the calls behind them, need no pace. */
  get isUnlimited (): boolean {
    return this.#lacksRateLimit && !this.#hasOtherLimit
  }

  /** Handles the server's answer that its route has no `rateLimit`. */
  lift (): void {
    this.#lacksRateLimit = true
  }

  /** Keeps the pace from now on, also on later connections. */
  keep (): void {
    this.#hasOtherLimit = true
  }

  /** Accounts for a join or a leave that is being queued. */
  countControl (): void {
    this.#controlCount++
  }

  /** Forgets the route's limit, because the next connection may reach another server. */
  disconnected (): void {
    this.#lacksRateLimit = false
    this.#controlCount = 0
  }

  /** Returns the cost of a message in milliseconds. */
  costOf (bytes: number, isControl: boolean): number {
    return countAsMessages(bytes) * 1000 / (isControl ? this.#lowestRate : this.#rate)
  }

  /** Returns the milliseconds until a message of this cost is due. 0 or less: it is due now. */
  delayFor (costMs: number): number {
    return this.#debtMs() + Math.min(costMs, BURST_MS)
  }

  /**
   * Accounts for a new message behind a backlog, which may leave early by as many messages and
   * bytes, plus the surplus. A call brings the credit of at most one cancellation with it, so that
   * many cancellations at once do not leave in a burst.
   */
  addCredit (bytes: number, isCall: boolean): void {
    this.#earn(bytes)
    if (!isCall || this.#cancellations === 0) return
    this.#cancellations--
    this.#earn(0)
  }

  /** Accounts for the cancellation of a call behind a backlog. */
  countCancellation (): void {
    if (this.#hasSurplus) this.#cancellations++
  }

  #earn (bytes: number): void {
    const share = this.#hasSurplus ? 1 + SURPLUS : 1
    this.#creditCount += share
    this.#creditBytes += share * bytes
  }

  /** Whether a message of this size and cost may leave before it is due. */
  hasCredit (bytes: number, costMs: number): boolean {
    // A message that needs no pace does not wait for the debt of earlier ones.
    return costMs === 0 || (this.#creditCount >= 1 && this.#coversSize(bytes))
  }

  /** Many small messages must not push out a large one, because servers also limit bytes. */
  #coversSize (bytes: number): boolean {
    return bytes <= TYPICAL_MESSAGE_BYTES || bytes <= this.#creditBytes
  }

  /** Keeps credit from piling up while the pace is not what holds the backlog back. */
  dropCredit (): void {
    this.#creditCount = 0
    this.#creditBytes = 0
    this.#cancellations = 0
  }

  /** Accounts for a message of the backlog that is being sent, when it is due or early. */
  charge (bytes: number, costMs: number): void {
    // A message that is due uses up credit too, or the credit would add to the pace.
    this.#creditCount = Math.max(this.#creditCount - 1, 0)
    // What has piled up while a large one waited for its turn must not leave all at once.
    if (bytes > TYPICAL_MESSAGE_BYTES) {
      this.#creditCount = Math.min(this.#creditCount, this.#coversSize(bytes) ? DEFAULT_BURST : 0)
    }
    this.#creditBytes = Math.max(this.#creditBytes - bytes, 0)
    const debtMs = this.#debtMs()
    if (debtMs > MAX_DEBT_MS) {
      // The application sends faster than the pace, and pushes the backlog out ahead of it.
      this.#pacedBalance = -RECENT_MESSAGES
      if (this.#hasSurplus) this.#surplusUsedAt = performance.now()
      return
    }
    this.#paidAt = performance.now() + debtMs + costMs
    this.#pacedBalance = Math.min(this.#pacedBalance + countAsMessages(bytes), RECENT_MESSAGES)
  }

  /** Accounts for a message that is being sent without having been queued. */
  countUnpaced (bytes: number): void {
    this.#pacedBalance = Math.max(this.#pacedBalance - countAsMessages(bytes), -RECENT_MESSAGES)
  }

  /** Allows a full burst, because the server's limit starts afresh with each connection. */
  refill (): void {
    this.#paidAt = -Infinity
    this.#pacedBalance = 0
    this.#surplusUsedAt = -Infinity
    this.dropCredit()
  }

  /** Handles a rate limit close: ends the surplus or halves the rate, if they are at fault. */
  rateLimited (): void {
    const isSurplusAtFault = performance.now() - this.#surplusUsedAt < CLOSE_DELAY_MS
    const isPaceAtFault = this.#pacedBalance >= 0 && !isSurplusAtFault
    // Neither is at fault if a stalled link has delivered its messages together.
    this.#wasRateLimited ||= isPaceAtFault || isSurplusAtFault
    // Without any pace, the backlog would repeat whichever burst has caused the close.
    if (this.#rate === Infinity) this.#rate = DEFAULT_MESSAGES_PER_SECOND
    else if (isPaceAtFault) this.#rate = Math.min(this.#rate, Math.max(this.#rate / 2, MIN_RATE))
    if (isPaceAtFault) this.#lowestRate = Math.min(this.#lowestRate, this.#rate)
  }

  /** Returns to the configured rate, because the backlog has been sent and answered. */
  recover (): void {
    this.#rate = this.#configuredRate
    this.#pacedBalance = Math.min(this.#pacedBalance, 0)
  }

  /** There is no surplus if the server is known to have a limit that it could exceed. */
  get #hasSurplus (): boolean {
    return !this.#wasRateLimited && !this.#hasOtherLimit
  }

  /** Negative while there is credit for a burst. */
  #debtMs (): number {
    return Math.max(this.#paidAt - performance.now(), -BURST_MS)
  }
}

function countAsMessages (bytes: number): number {
  return Math.max(1, bytes / TYPICAL_MESSAGE_BYTES)
}
