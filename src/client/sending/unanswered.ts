import { byteLength, MAX_BYTES_PER_CHARACTER, type Codecs } from '../codecs.ts'
import type { OutgoingMessage } from './outgoing-message.ts'

/** A message and its size in bytes. */
interface Measured {
  /** Undefined for a message that nothing waits for. */
  readonly message: OutgoingMessage | undefined
  readonly bytes: number
}

/**
 * The messages of one connection that the server has not answered, any of which may be the cause
 * of a close.
 *
 * One-way messages get no response. A server reads messages in order, so one counts as answered
 * when a request that was sent after it is answered.
 */
export class Unanswered {
  readonly #codecs: Codecs
  /** Requests and joins that await a response, each with `#oneWaySent` at its sending. */
  readonly #inFlight = new Map<OutgoingMessage, number>()
  /** The number of one-way messages, and how many of them count as answered. */
  #oneWaySent = 0
  #oneWayAnswered = 0
  /** The size of the largest one-way message since all of them last counted as answered. */
  #largestOneWayBytes = 0

  constructor (codecs: Codecs) {
    this.#codecs = codecs
  }

  /** True while a request or a join awaits its response. */
  get awaitsResponse (): boolean {
    return this.#inFlight.size > 0
  }

  /** The request or join that is the only unanswered message, if there is one. */
  get sole (): OutgoingMessage | undefined {
    const [oldest] = this.#inFlight.keys()
    const isSole = this.#inFlight.size === 1 && this.#oneWayAnswered === this.#oneWaySent
    return isSole ? oldest : undefined
  }

  findLargest (): Measured {
    let largest: Measured = { message: undefined, bytes: this.#largestOneWayBytes }
    for (const message of this.#inFlight.keys()) {
      const bytes = byteLength(this.#codecs.select(message.encodings))
      if (bytes > largest.bytes) largest = { message, bytes }
    }
    return largest
  }

  add (message: OutgoingMessage): void {
    if (message.expectsResponse) this.#inFlight.set(message, this.#oneWaySent)
    else this.#addOneWay(message)
  }

  /** Stops waiting for a response: it has arrived, or the request has timed out or was aborted. */
  settle (message: OutgoingMessage, isAnswered: boolean): void {
    const oneWayBefore = this.#inFlight.get(message)
    if (oneWayBefore === undefined) return
    this.#inFlight.delete(message)
    // An abandoned request can still close the connection, like a one-way message.
    if (!isAnswered) return this.#addOneWay(message)

    this.#oneWayAnswered = Math.max(this.#oneWayAnswered, oneWayBefore)
    if (this.#oneWayAnswered === this.#oneWaySent) this.#largestOneWayBytes = 0
  }

  #addOneWay (message: OutgoingMessage): void {
    this.#oneWaySent++
    const payload = this.#codecs.select(message.encodings)
    // Measuring text takes time, so skip a message that cannot be the largest.
    if (payload.length * MAX_BYTES_PER_CHARACTER <= this.#largestOneWayBytes) return
    this.#largestOneWayBytes = Math.max(this.#largestOneWayBytes, byteLength(payload))
  }
}
