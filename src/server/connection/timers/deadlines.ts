import type { Timer } from '../../handler/context.ts'
import { ClockWait, type WaitTimers } from './clock-wait.ts'
import { DeadlineHeap, type HeapEntry } from './deadline-heap.ts'

interface Deadline extends HeapEntry {
  readonly task: () => void
  readonly wait: ClockWait
}

/** Runs tasks at times of `Date.now()`: never early, by time, and for equal times in call order. */
export class Deadlines {
  readonly #timers: WaitTimers
  readonly #pending = new DeadlineHeap<Deadline>()
  #added = 0

  constructor (timers: WaitTimers) {
    this.#timers = timers
  }

  add (time: number, task: () => void): Timer {
    const wait = new ClockWait(this.#timers, time, 'date', () => this.#runUpTo(deadline))
    const deadline: Deadline = { time, sequence: this.#added++, index: -1, task, wait }
    this.#pending.add(deadline)
    return { cancel: () => this.#remove(deadline) }
  }

  /** Timers with different delays can fire in any order, so the earlier deadlines run first. */
  #runUpTo (last: Deadline): void {
    for (let next = this.#pending.first; next !== undefined; next = this.#pending.first) {
      this.#remove(next)
      next.task()
      if (next === last) return
    }
  }

  #remove (deadline: Deadline): void {
    deadline.wait.cancel()
    this.#pending.delete(deadline)
  }
}
