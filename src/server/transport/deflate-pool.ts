import type { EventLoop, TimerHandle, TurnTask } from '../scheduling/event-loop.ts'
import { deflateInThreadPool, deflateMessage } from '../protocol/deflate.ts'

/** Below this size, handing a message to another thread saves the main thread too little. */
const MIN_JOB_BYTES = 8 * 1024

/** How much of the larger messages the main thread compresses per turn: about 2 ms for JSON. */
const MAX_INLINE_BYTES_PER_TURN = 64 * 1024

/** Half of libuv's default thread pool, which file access and DNS lookups need too. */
const MAX_RUNNING_JOBS = 2

/**
 * How long a job may wait before the main thread takes it over. The thread pool has one queue, so a
 * job would otherwise wait for every password hash that is ahead of it.
 */
const MAX_WAIT_MS = 50

/** A job also gets the time to compress it at this rate, a quarter of the usual one. */
const SLOW_BYTES_PER_MS = 8 * 1024

/**
 * Limits the memory of the jobs. Above it the main thread compresses new messages immediately,
 * which slows down the code that produces them.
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

/**
 * Compresses the large messages of all connections of an app in Node's thread pool, in order. The
 * main thread takes over the jobs that are overdue, a few in each turn.
 */
export class DeflatePool implements TurnTask {
  readonly #loop: EventLoop
  /** The jobs whose `onDone` is still to be called, each with the timer that makes it overdue. */
  readonly #unfinished = new Map<DeflateJob, TimerHandle>()
  /** The jobs that have not been handed to the thread pool. */
  readonly #waiting = new Set<DeflateJob>()
  readonly #overdue = new Set<DeflateJob>()
  #runningJobs = 0
  /** The size of the waiting and running jobs. */
  #pendingBytes = 0
  #inlineBytesThisTurn = 0
  #isEndOfTurnScheduled = false

  constructor (loop: EventLoop) {
    this.#loop = loop
  }

  /** Decides whether a message of this size becomes a job. If not, the caller compresses it. */
  admits (size: number): boolean {
    if (size < MIN_JOB_BYTES || this.#pendingBytes >= MAX_PENDING_BYTES) return false
    if (this.#inlineBytesThisTurn + size > MAX_INLINE_BYTES_PER_TURN) return true
    this.#scheduleEndOfTurn()
    this.#inlineBytesThisTurn += size
    return false
  }

  add (job: DeflateJob): void {
    this.#startTimer(job)
    this.#pendingBytes += job.size
    this.#waiting.add(job)
    this.#startNext()
  }

  /** Removes a job, whose `onDone` is then not called. A thread that has it still finishes it. */
  cancel (job: DeflateJob): void {
    this.#stopTimer(job)
    if (this.#waiting.delete(job)) this.#pendingBytes -= job.size
  }

  endTurn (): void {
    this.#isEndOfTurnScheduled = false
    this.#inlineBytesThisTurn = 0
    let compressedBytes = 0
    for (const job of this.#overdue) {
      if (compressedBytes >= MAX_INLINE_BYTES_PER_TURN) return this.#scheduleEndOfTurn()
      compressedBytes += job.size
      this.#finish(job, deflateMessage(job.data, job.windowBits))
    }
  }

  #startTimer (job: DeflateJob): void {
    const timer = this.#loop.clock.setTimeout(() => {
      this.#overdue.add(job)
      // After a stall, the result may be ready. It is read before the end of the turn.
      this.#scheduleEndOfTurn()
    }, MAX_WAIT_MS + job.size / SLOW_BYTES_PER_MS)
    this.#unfinished.set(job, timer)
  }

  #stopTimer (job: DeflateJob): void {
    const timer = this.#unfinished.get(job)
    if (timer === undefined) return
    this.#loop.clock.clearTimeout(timer)
    this.#unfinished.delete(job)
    this.#overdue.delete(job)
  }

  #scheduleEndOfTurn (): void {
    if (this.#isEndOfTurnScheduled) return
    this.#isEndOfTurnScheduled = true
    this.#loop.atEndOfTurn(this)
  }

  #startNext (): void {
    if (this.#runningJobs >= MAX_RUNNING_JOBS) return
    const [job] = this.#waiting
    if (job === undefined) return
    this.#waiting.delete(job)
    this.#runningJobs++
    // The thread gets the full time. Otherwise both threads would compress each job of a burst.
    this.#stopTimer(job)
    this.#startTimer(job)
    deflateInThreadPool(job.data, job.windowBits, (payload) => {
      this.#runningJobs--
      this.#pendingBytes -= job.size
      this.#startNext()
      if (this.#unfinished.has(job)) this.#finish(job, payload)
    })
  }

  #finish (job: DeflateJob, payload: Buffer | undefined): void {
    this.cancel(job)
    job.onDone(payload)
  }
}
