import type { OutgoingFrame } from '../../wire/frame.ts'
import { PreparedBatch } from './prepared-batch.ts'

/** A frame belongs to a result, a prepared message is a broadcast or comes from `ws.send`. */
export type WaitingMessage = OutgoingFrame | PreparedBatch

/** Memory of a waiting message or write besides its bytes: two buffers, two entries of a queue. */
export const WAITING_OVERHEAD = 256

/** Messages that are sent when the peer has taken those before them, in order. */
export class WaitingMessages {
  #messages: Array<WaitingMessage | undefined> = []
  #head = 0
  bytes = 0
  /** Bytes and overhead of the messages that do not belong to a result. */
  costOfOthers = 0

  get length (): number { return this.#messages.length - this.#head }

  push (message: WaitingMessage): void {
    this.#messages.push(message)
    this.#count(message, 1)
  }

  shift (): WaitingMessage | undefined {
    const message = this.#messages[this.#head]
    if (message === undefined) return undefined
    this.#messages[this.#head++] = undefined
    this.#count(message, -1)
    if (this.#head >= 1024 && this.#head * 2 >= this.#messages.length) {
      this.#messages = this.#messages.slice(this.#head)
      this.#head = 0
    }
    return message
  }

  #count (message: WaitingMessage, sign: 1 | -1): void {
    const isPrepared = message instanceof PreparedBatch
    const bytes = isPrepared ? message.length : Buffer.byteLength(message.data)
    this.bytes += sign * bytes
    if (isPrepared) this.costOfOthers += sign * (bytes + WAITING_OVERHEAD)
  }
}
