import type { OutgoingFrame } from '../../wire/frame.ts'
import type { OpenResult } from './open-result.ts'
import { PreparedBatch } from './prepared-batch.ts'

/**
 * An `OutgoingFrame` is part of a callback's result, or counts as one. A `PreparedBatch` is any
 * other message. Neither refers to a caller's buffer.
 */
export type QueuedMessage = OutgoingFrame | PreparedBatch

/**
 * The estimated memory of a queued message or write beyond its bytes: two buffer objects and two
 * queue entries. Without it, many tiny messages would use far more memory than the limit.
 */
export const QUEUED_OVERHEAD_BYTES = 256

/** The array is compacted once this many slots, and half of all slots, are unused. */
const MIN_SLOTS_TO_COMPACT = 1024

/** A FIFO queue of messages that a slow peer has no room for yet. */
export class SendBacklog<Message extends QueuedMessage = QueuedMessage> {
  #messages: Array<Message | undefined> = []
  /** The index of the oldest message. Advancing it avoids the linear cost of `Array.shift`. */
  #head = 0
  /** The total size of the queued messages. */
  bytes = 0
  /** The number and the size of the messages that are not part of a result. */
  nonResultLength = 0
  nonResultBytes = 0
  /** Whether a result has started or joined this queue. It stays true when the result has left. */
  hasResult = false
  /** That result, if a callback has sent it message by message. */
  openResult: OpenResult | undefined

  get length (): number { return this.#messages.length - this.#head }
  get first (): Message | undefined { return this.#messages[this.#head] }

  /** The size plus overhead of the messages that are not part of a result. */
  get nonResultCost (): number {
    return this.nonResultBytes + this.nonResultLength * QUEUED_OVERHEAD_BYTES
  }

  * [Symbol.iterator] (): Iterator<Message> {
    for (const message of this.#messages) if (message !== undefined) yield message
  }

  push (message: Message): void {
    this.#messages.push(message)
    this.#count(message, 1)
    if (!(message instanceof PreparedBatch)) this.hasResult = true
  }

  shift (): Message | undefined {
    const message = this.#messages[this.#head]
    if (message === undefined) return undefined
    this.#messages[this.#head++] = undefined
    this.#count(message, -1)
    if (this.#head >= MIN_SLOTS_TO_COMPACT && this.#head * 2 >= this.#messages.length) {
      this.#messages = this.#messages.slice(this.#head)
      this.#head = 0
    }
    return message
  }

  #count (message: QueuedMessage, sign: 1 | -1): void {
    const isPrepared = message instanceof PreparedBatch
    const bytes = isPrepared ? message.length : Buffer.byteLength(message.data)
    this.bytes += sign * bytes
    if (!isPrepared) return
    this.nonResultLength += sign
    this.nonResultBytes += sign * bytes
  }
}
