import type { EventLoop, TurnTask } from '../event-loop.ts'
import { deflateInThreadPool } from '../protocol/deflate.ts'

/** Below this size, handing a message to another thread saves the main thread too little. */
const MIN_JOB_BYTES = 8 * 1024

/** How much of the larger messages the main thread compresses per turn: about 2 ms for JSON. */
const MAX_INLINE_BYTES_PER_TURN = 64 * 1024

/** Half of libuv's default thread pool, which file access and DNS lookups need too. */
const MAX_RUNNING_JOBS = 2

/**
 * Limits the memory of the jobs and, to about a second, their delay. Above it the main thread
 * compresses too, which slows down the code that produces the messages.
 */
const MAX_PENDING_BYTES = 64 * 1024 * 1024

export interface DeflateJob {
  /** It must not change until the job is done. */
  readonly data: string | Uint8Array
  /** The size of `data` in bytes. */
  readonly size: number
  readonly windowBits: number
  /** Receives the compressed payload, or undefined if zlib has failed. */
  readonly onDone: (payload: Buffer | undefined) => void
}

/** Compresses the large messages of all connections of an app in Node's thread pool, in order. */
export class DeflatePool implements TurnTask {
  readonly #loop: EventLoop
  readonly #waiting = new Set<DeflateJob>()
  #runningJobs = 0
  /** The size of the waiting and running jobs. */
  #pendingBytes = 0
  #inlineBytesThisTurn = 0

  constructor (loop: EventLoop) {
    this.#loop = loop
  }

  /** Decides whether a message of this size becomes a job. If not, the caller compresses it. */
  admits (size: number): boolean {
    if (size < MIN_JOB_BYTES || this.#pendingBytes >= MAX_PENDING_BYTES) return false
    if (this.#inlineBytesThisTurn + size > MAX_INLINE_BYTES_PER_TURN) return true
    if (this.#inlineBytesThisTurn === 0) this.#loop.atEndOfTurn(this)
    this.#inlineBytesThisTurn += size
    return false
  }

  endTurn (): void { this.#inlineBytesThisTurn = 0 }

  add (job: DeflateJob): void {
    this.#pendingBytes += job.size
    this.#waiting.add(job)
    this.#startNext()
  }

  /** Removes a job that has not started. A running job still calls `onDone`. */
  cancel (job: DeflateJob): void {
    if (this.#waiting.delete(job)) this.#pendingBytes -= job.size
  }

  #startNext (): void {
    if (this.#runningJobs >= MAX_RUNNING_JOBS) return
    const [job] = this.#waiting
    if (job === undefined) return
    this.#waiting.delete(job)
    this.#runningJobs++
    deflateInThreadPool(job.data, job.windowBits, (payload) => {
      this.#runningJobs--
      this.#pendingBytes -= job.size
      this.#startNext()
      job.onDone(payload)
    })
  }
}
