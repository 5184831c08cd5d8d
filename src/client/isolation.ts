import { STABLE_CONNECTION_MS } from './backoff.ts'
import { isMessageTooBig, rejectsMessage, suggestsBadMessage } from './close-causes.ts'
import type { Codecs } from './codecs.ts'
import { startTimer, type Timer } from './environment.ts'
import type { OutgoingMessage } from './outgoing-message.ts'
import type { ConnectionEnd } from './types.ts'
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
 * - After 1007 a message is blamed if it was the only unanswered one, or was resent alone.
 * - After 1011 none is blamed, because a handler that has crashed once may succeed the next time.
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
  #mode: Mode = 'off'
  #endTimer: Timer | undefined
  #unanswered: Unanswered
  /** The resent message that awaits its response, unless the mode is `off`. */
  #resend: OutgoingMessage | undefined

  /** `onEnd` is called when the messages that were held back may be sent. */
  constructor (codecs: Codecs, onEnd: () => void) {
    this.#codecs = codecs
    this.#onEnd = onEnd
    this.#unanswered = new Unanswered(codecs)
  }

  /** True when no request or join awaits a response. */
  get isIdle (): boolean {
    return !this.#unanswered.awaitsResponse
  }

  /**
   * Returns false when the message that is next in order has to wait. `isRequestQueued` is true
   * when a request or a join would have to wait with it.
   */
  allows (message: OutgoingMessage, isRequestQueued: boolean): boolean {
    if (this.#mode === 'off' || this.isIdle) return true
    if (message.isResend) return false
    if (!this.#resend) return true
    if (this.#mode === 'alone') return false
    // If the resend closes the connection again, a one-way message is lost without notice. So it
    // waits, unless that delays a response.
    return message.expectsResponse === true || isRequestQueued
  }

  sent (message: OutgoingMessage): void {
    this.#unanswered.add(message)
    if (message.isResend && this.#mode !== 'off') this.#resend = message
  }

  /** Stops waiting for a response: it has arrived, or the request has timed out or was aborted. */
  settled (message: OutgoingMessage, isAnswered: boolean): void {
    this.#unanswered.settle(message, isAnswered)
    if (message !== this.#resend) return
    this.#resend = undefined
    // An abandoned resend can still close the connection, so the next one is not alone.
    if (!isAnswered) this.#mode = 'in-turns'
  }

  connected (): void {
    if (this.#mode === 'off') return
    this.#endTimer = startTimer(() => {
      this.#mode = 'off'
      this.#resend = undefined
      this.#onEnd()
    }, STABLE_CONNECTION_MS)
  }

  /** Returns the request or join that the server has rejected by closing, if that is known. */
  disconnected (end: ConnectionEnd): OutgoingMessage | undefined {
    const largest = isMessageTooBig(end) ? this.#unanswered.findLargest() : undefined
    let culprit: OutgoingMessage | undefined
    if (largest && largest.bytes >= MIN_SIZE_LIMIT_BYTES) {
      culprit = largest.message
      this.#mode = 'in-turns'
    } else if (rejectsMessage(end)) {
      // Only what bypasses the queue accompanies a lone resend, such as the answer with a token.
      const loneResend = this.#mode === 'alone' ? this.#resend : undefined
      culprit = loneResend ?? this.#unanswered.sole
      this.#mode = 'alone'
    } else if (suggestsBadMessage(end)) {
      this.#mode = 'in-turns'
    }

    clearTimeout(this.#endTimer)
    this.#unanswered = new Unanswered(this.#codecs)
    this.#resend = undefined
    return culprit
  }
}
