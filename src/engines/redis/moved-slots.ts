import { isErrorReply, SLOT_HAS_MOVED, type ConnectionEvents } from './driver.ts'

/**
 * Detects on one connection that a slot has moved. The server then ends the subscriptions in that
 * slot with a notice, which looks exactly like the reply to a SUNSUBSCRIBE. So every `sunsubscribe`
 * that nobody has asked for is such a notice: see README.md, under "Moved slots".
 */
export class MovedSlotDetector {
  readonly #broken: ConnectionEvents['broken']
  /** By channel: how many SUNSUBSCRIBE commands the server has yet to answer. */
  readonly #expected = new Map<string, { replies: number }>()

  constructor (broken: ConnectionEvents['broken']) {
    this.#broken = broken
  }

  /** Records a SUNSUBSCRIBE that has just been sent. `answer` is the client's promise for it. */
  expectReply (channel: string, answer: Promise<unknown>): void {
    // As the server will name it: a lone surrogate in the prefix does not survive UTF-8.
    const name = channel.toWellFormed()
    const expected = { replies: (this.#expected.get(name)?.replies ?? 0) + 1 }
    this.#expected.set(name, expected)
    // Replies arrive in order, so once the newest command has its reply, all have.
    const forget = (): void => {
      if (this.#expected.get(name) === expected) this.#expected.delete(name)
    }
    answer.then(forget, (error: unknown) => {
      // After a timeout of the client, such as `commandTimeout`, the reply still arrives.
      if (isErrorReply(error)) forget()
    })
  }

  /** Handles a `sunsubscribe` from the server. Returns true if it is the notice of a moved slot. */
  handleUnsubscribed (channel: string): boolean {
    const expected = this.#expected.get(channel)
    if (expected === undefined) {
      // Deferred, because destroying a client of `redis` makes its decoder read the packet again.
      // This still runs before any later reply can confirm delivery, which would shorten the gap.
      queueMicrotask(() => this.#broken(new Error(SLOT_HAS_MOVED)))
      return true
    }
    if (--expected.replies === 0) this.#expected.delete(channel)
    return false
  }

  /** Forgets the commands of a socket that has closed. */
  reset (): void {
    this.#expected.clear()
  }
}
