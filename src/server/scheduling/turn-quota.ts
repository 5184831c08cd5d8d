import { AsyncContext } from './async-context.ts'
import type { EventLoop, TurnTask } from './event-loop.ts'

/** Spreads a burst of tasks over several turns of the event loop, in their order. */
export class TurnQuota implements TurnTask {
  readonly #loop: EventLoop
  readonly #tasksPerTurn: number
  readonly #waiting: Array<() => void> = []
  /** The number of tasks that have run in this turn. */
  #used = 0

  constructor (loop: EventLoop, tasksPerTurn: number) {
    this.#loop = loop
    this.#tasksPerTurn = tasksPerTurn
  }

  /**
   * Runs a task now if this turn has room, and otherwise in a later one, in the caller's async
   * context. The task must not throw.
   */
  run (task: () => void): void {
    if (this.#used === this.#tasksPerTurn) {
      const context = new AsyncContext()
      this.#waiting.push(() => context.enter(task, undefined, undefined))
      return
    }
    if (this.#used++ === 0) this.#loop.atEndOfTurn(this)
    task()
  }

  endTurn (): void {
    this.#used = 0
    for (const task of this.#waiting.splice(0, this.#tasksPerTurn)) this.run(task)
  }
}
