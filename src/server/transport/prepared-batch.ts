import type { EventLoop, TickTask } from '../event-loop.ts'

/**
 * One frame or more: the same bytes for all receivers. They are joined once for all connections
 * that receive the same frames in one tick.
 */
export class PreparedBatch implements TickTask {
  /** Bytes of all frames. */
  readonly length: number
  /** Number of frames. */
  readonly count: number
  readonly #last: Buffer
  readonly #before: PreparedBatch | undefined
  #bytes: Buffer | undefined
  #next: PreparedBatch | undefined

  /** `last`: the header and payload of the last frame. */
  constructor (last: Buffer, before?: PreparedBatch) {
    this.#last = last
    this.#before = before
    this.#bytes = before === undefined ? last : undefined
    this.length = (before?.length ?? 0) + last.length
    this.count = (before?.count ?? 0) + 1
  }

  /**
   * Returns this batch with one more frame. Consecutive calls with the same frame return the same
   * object.
   */
  and (frame: PreparedBatch, loop: EventLoop): PreparedBatch {
    if (this.#next === undefined && this.#before === undefined) loop.atEndOfTick(this)
    if (this.#next === undefined || this.#next.#last !== frame.#last) {
      this.#next = new PreparedBatch(frame.#last, this)
    }
    return this.#next
  }

  /**
   * Drops the cached batches that start with this frame. A slow client may retain the frame for a
   * long time, and must not retain the frames that other clients received after it.
   */
  endTick (): void {
    this.#next = undefined
  }

  get bytes (): Buffer {
    return (this.#bytes ??= Buffer.concat(this.#parts(), this.length))
  }

  #parts (): Buffer[] {
    const parts = [this.#last]
    for (let batch = this.#before; batch !== undefined; batch = batch.#before) {
      parts.push(batch.#last)
    }
    return parts.reverse()
  }
}
