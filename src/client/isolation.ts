import { STABLE_CONNECTION_MS } from './backoff.ts'
import { suggestsBadMessage } from './close-causes.ts'
import { startTimer, type Timer } from './environment.ts'
import type { OutgoingMessage } from './outgoing-message.ts'
import type { ConnectionEnd } from './types.ts'

/**
 * Keeps a poison message, one that makes the server close the connection, from failing others.
 *
 * A close frame does not say which message caused it. So after a close with 1007, 1009 or 1011,
 * unanswered messages are resent one at a time, until a connection has lasted five seconds. A
 * message is blamed only if it was the sole unanswered message of a connection.
 *
 * Example with three requests, of which B is too big:
 *
 *     connection 1: A, B, C are sent. Close 1009. Three are unanswered, so none is blamed.
 *     connection 2: A is sent and answered. B is sent. Close 1009. B is blamed, and rejects.
 *     connection 3: C is sent and answered.
 *
 * One-way messages get no response, but can be poison too. A server reads messages in order, so
 * one counts as answered when a request that was sent after it is answered.
 */
export class Isolation {
  readonly #onEnd: () => void
  #isActive = false
  #endTimer: Timer | undefined
  /** Requests and joins that await a response, each with `#oneWaySent` at its sending. */
  readonly #inFlight = new Map<OutgoingMessage, number>()
  /** The number of one-way messages on this connection, and how many of them count as answered. */
  #oneWaySent = 0
  #oneWayAnswered = 0
  /** True while a resent message awaits its response. */
  #isResendInFlight = false

  /** `onEnd` is called when the messages that were held back may be sent. */
  constructor (onEnd: () => void) {
    this.#onEnd = onEnd
  }

  /** True when no request or join awaits a response. */
  get isIdle (): boolean {
    return this.#inFlight.size === 0
  }

  /** Returns false when the message has to wait, because a resent message must travel alone. */
  allows (message: OutgoingMessage): boolean {
    if (!this.#isActive || this.isIdle) return true
    return !message.isResend && !this.#isResendInFlight
  }

  sent (message: OutgoingMessage): void {
    if (message.expectsResponse) this.#inFlight.set(message, this.#oneWaySent)
    else this.#oneWaySent++
    if (message.isResend) this.#isResendInFlight = true
  }

  /** Stops waiting for a response: it has arrived, or the request has timed out or was aborted. */
  settled (message: OutgoingMessage, isAnswered: boolean): void {
    const oneWayBefore = this.#inFlight.get(message)
    if (oneWayBefore === undefined) return
    this.#inFlight.delete(message)
    if (message.isResend) this.#isResendInFlight = false
    if (isAnswered) this.#oneWayAnswered = Math.max(this.#oneWayAnswered, oneWayBefore)
    // An abandoned request can still close the connection, like a one-way message.
    else this.#oneWaySent++
  }

  connected (): void {
    if (!this.#isActive) return
    this.#endTimer = startTimer(() => {
      this.#isActive = false
      this.#onEnd()
    }, STABLE_CONNECTION_MS)
  }

  /** Returns the sole unanswered message of the connection, if there was exactly one. */
  disconnected (end: ConnectionEnd): OutgoingMessage | undefined {
    const [oldest] = this.#inFlight.keys()
    const isSole = this.#inFlight.size === 1 && this.#oneWayAnswered === this.#oneWaySent

    clearTimeout(this.#endTimer)
    this.#inFlight.clear()
    this.#oneWaySent = 0
    this.#oneWayAnswered = 0
    this.#isResendInFlight = false
    if (suggestsBadMessage(end)) this.#isActive = true
    return isSole ? oldest : undefined
  }
}
