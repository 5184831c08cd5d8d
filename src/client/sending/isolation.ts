import { STABLE_CONNECTION_MS } from '../backoff.ts'
import { isCrash, isMessageTooBig, rejectsMessage, suggestsBadMessage } from '../close-causes.ts'
import type { Codecs } from '../codecs.ts'
import { startTimer, type Timer } from '../environment.ts'
import type { OutgoingMessage } from './outgoing-message.ts'
import { ResendWait } from './resend-wait.ts'
import type { ConnectionEnd } from '../types.ts'
import { Unanswered } from './unanswered.ts'

/**
 * No server limits all messages to less than this. When every message was smaller, a 1009 came from
 * a handler with a rule of its own, and the sizes prove nothing.
 */
const MIN_SIZE_LIMIT_BYTES = 100

/**
 * - `off`: messages are sent together.
 * - `in-turns`: a resend waits until nothing awaits a response. New requests may follow it.
 * - `alone`: as `in-turns`, but nothing follows a resend until it is answered.
 */
type Mode = 'off' | 'in-turns' | 'alone'

/**
 * Keeps a poison message, one that makes the server close the connection, from failing others.
 *
 * A close frame does not say which message caused it. So after a close with 1007, 1009 or 1011,
 * unanswered messages are resent one at a time, until a connection has lasted five seconds.
 *
 * - After 1009 the largest unanswered message is blamed: if any exceeds the limit, that one does.
 *   The size limit closes without a reason. A 1009 with one is a handler's, and treated like 1007.
 * - After 1007 a message is blamed if it was the only unanswered one, or was resent alone.
 * - After 1011 none is blamed, because a handler that has crashed once may succeed the next time.
 *   See `ResendWait` for the requests that would be lost with a resend.
 *
 * Example with three requests, of which the server cannot decode B:
 *
 *     connection 1: A, B, C are sent. Close 1007. Three are unanswered, so none is blamed.
 *     connection 2: A is sent and answered. B is sent. Close 1007. B is blamed, and rejects.
 *     connection 3: C is sent and answered.
 */
export class Isolation {
  readonly #codecs: Codecs
  readonly #onEnd: () => void
  readonly #wait: ResendWait
  #mode: Mode = 'off'
  /** True when the latest close that suggested a bad message was a 1011. */
  #hasCrashed = false
  #endTimer: Timer | undefined
  #unanswered: Unanswered
  /** The resent message that awaits its response, unless the mode is `off`. */
  #resend: OutgoingMessage | undefined

  /** `onEnd` is called when the messages that were held back may be sent. */
  constructor (codecs: Codecs, onEnd: () => void) {
    this.#codecs = codecs
    this.#onEnd = onEnd
    this.#wait = new ResendWait(onEnd)
    this.#unanswered = new Unanswered(codecs)
  }

  /** True when no request or join awaits a response. */
  get isIdle (): boolean {
    return !this.#unanswered.awaitsResponse
  }

  /**
   * Returns false when the message that is next in order has to wait. `queuedRequests` are the
   * requests and joins that would have to wait with it.
   */
  allows (message: OutgoingMessage, queuedRequests: ReadonlySet<OutgoingMessage>): boolean {
    if (this.#mode === 'off' || this.isIdle) return true
    if (message.isResend) return false
    if (!this.#resend) return true
    if (this.#mode === 'alone') return false
    // If the resend closes the connection again, a one-way message is lost without notice. So it
    // waits, unless that delays a response.
    if (!message.expectsResponse && queuedRequests.size === 0) return false
    if (!this.#hasCrashed) return true
    const requests = message.expectsResponse ? [message, ...queuedRequests] : [...queuedRequests]
    return !this.#wait.holds(requests)
  }

  sent (message: OutgoingMessage): void {
    this.#unanswered.add(message)
    if (message.isResend && this.#mode !== 'off') this.#resend = message
  }

  /** Stops waiting for a response: it has arrived, or the request has timed out or was aborted. */
  settled (message: OutgoingMessage, isAnswered: boolean): void {
    this.#unanswered.settle(message, isAnswered)
    if (message !== this.#resend) return
    this.#forgetResend(false)
    // An abandoned resend can still close the connection, so the next one is not alone.
    if (!isAnswered) this.#mode = 'in-turns'
  }

  connected (): void {
    if (this.#mode === 'off') return
    this.#endTimer = startTimer(() => {
      this.#mode = 'off'
      this.#forgetResend(false)
      this.#onEnd()
    }, STABLE_CONNECTION_MS)
  }

  /** Returns the request or join that the server has rejected by closing, if that is known. */
  disconnected (end: ConnectionEnd): OutgoingMessage | undefined {
    const largest = isMessageTooBig(end) ? this.#unanswered.findLargest() : undefined
    const oversized = largest && largest.bytes >= MIN_SIZE_LIMIT_BYTES ? largest : undefined
    let culprit: OutgoingMessage | undefined
    if (oversized && end.reason === '') {
      culprit = oversized.message
      this.#mode = 'in-turns'
    } else if (rejectsMessage(end)) {
      // Only what bypasses the queue accompanies a lone resend, such as the answer with a token.
      const loneResend = this.#mode === 'alone' ? this.#resend : undefined
      const isOneWaySuspect = oversized !== undefined && oversized.message === undefined
      culprit = isOneWaySuspect ? undefined : loneResend ?? this.#unanswered.sole
      this.#mode = 'alone'
    } else if (suggestsBadMessage(end)) {
      this.#mode = 'in-turns'
    }
    if (suggestsBadMessage(end)) this.#hasCrashed = isCrash(end)

    clearTimeout(this.#endTimer)
    this.#unanswered = new Unanswered(this.#codecs)
    this.#forgetResend(true)
    return culprit
  }

  #forgetResend (isLost: boolean): void {
    this.#resend = undefined
    this.#wait.resendEnded(isLost)
  }
}
