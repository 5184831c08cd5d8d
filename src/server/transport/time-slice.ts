// The global is a getter, which costs more than reading the clock.
import { performance } from 'node:perf_hooks'
import type { EventLoop, TurnTask } from '../scheduling/event-loop.ts'

/** How long the input of one connection may take in one turn of the event loop. */
const SLICE_MS = 5
/** Noticing the end of a turn costs a `setImmediate`, so that begins only after this much work. */
const UNWATCHED_MS = 1

/** The source of a connection's input. No method may throw. */
export interface SlicedReader {
  pauseForTurn (): void
  resumeAfterTurn (): void
  /** A whole turn has passed in which nothing had to wait. */
  caughtUp (): void
  /** False if its input must never wait. */
  readonly takesTurns: boolean
}

/**
 * Makes connections take turns. It adds up the time that one connection's input takes, and after
 * `SLICE_MS` the rest waits for the next turn. The README of this folder has the rules.
 */
export class TimeSlice implements TurnTask {
  /** Whether further work must wait for the next turn. */
  isUsedUp = false
  /** True from the moment that it is used up until all the work in `#waiting` has run. */
  holdsReading = false
  readonly #loop: EventLoop
  readonly #reader: SlicedReader
  #spentMs = 0
  #measuredAt = 0
  /** Whether `measure` has been called since the latest frame began. */
  #isFrameMeasured = false
  /** Whether `endTurn` is scheduled. Until then, `#spentMs` may span any number of turns. */
  #isWatchingTurn = false
  #behindSince: number | undefined
  #waiting: Array<() => void> | undefined

  constructor (loop: EventLoop, reader: SlicedReader) {
    this.#loop = loop
    this.#reader = reader
  }

  /** Whether input that has arrived may be unread because the connection has had to wait. */
  get isBehind (): boolean { return this.#behindSince !== undefined }

  /** For how long the client's frames may have piled up, through a stall or through waiting. */
  get lagMs (): number {
    const behindMs = this.#behindSince === undefined ? 0 : performance.now() - this.#behindSince
    return Math.max(behindMs, this.#loop.recentStallMs())
  }

  /** Begins a read. The time since the last `measure` does not count. */
  start (): void {
    this.#measuredAt = performance.now()
    this.#isFrameMeasured = false
  }

  /** Counts the time since the last `start` or `measure`. Call it after each piece of work. */
  measure (): void {
    const now = performance.now()
    this.#spentMs += now - this.#measuredAt
    this.#measuredAt = now
    this.#isFrameMeasured = true
    if (this.#spentMs >= UNWATCHED_MS) this.#check()
  }

  /** Like `measure`, but reads no clock if the frame's callback has just done that. */
  measureFrame (): void {
    if (!this.#isFrameMeasured) this.measure()
    this.#isFrameMeasured = false
  }

  #check (): void {
    if (!this.#isWatchingTurn) {
      // The time so far may have been spent awaiting I/O.
      this.#spentMs = UNWATCHED_MS
      if (this.#loop.clock.isManual !== true && this.#reader.takesTurns) this.#watchTurn()
    } else if (this.#spentMs >= SLICE_MS && !this.isUsedUp) {
      this.isUsedUp = this.holdsReading = true
      this.#behindSince ??= this.#measuredAt - this.#spentMs - this.#loop.recentStallMs()
      this.#reader.pauseForTurn()
    }
  }

  #watchTurn (): void {
    this.#isWatchingTurn = true
    // Otherwise the work of other connections would count towards that of an async callback.
    this.#loop.aloneAtEndOfTurn(this)
  }

  /** Calls `resume` in the next turn. Only while the slice is used up. It must not throw. */
  wait (resume: () => void): void { (this.#waiting ??= []).push(resume) }

  /** Ends the waits. Each caller must check `isUsedUp` again. */
  endWaits (): void {
    const waiting = this.#waiting ?? []
    this.#waiting = undefined
    for (const resume of waiting) resume()
  }

  endTurn (): void {
    this.#isWatchingTurn = this.isUsedUp = false
    this.#spentMs = 0
    if (this.holdsReading) this.#continue()
    else if (this.isBehind) {
      this.#behindSince = undefined
      this.#reader.caughtUp()
    }
  }

  /** Reading comes last, or a close frame would overtake the messages that only wait for a turn. */
  #continue (): void {
    this.#watchTurn()
    this.start()
    this.holdsReading = this.#waiting !== undefined
    if (this.holdsReading) this.endWaits()
    else this.#reader.resumeAfterTurn()
  }
}
