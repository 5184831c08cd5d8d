import { AsyncResource } from 'node:async_hooks'

/** Implements `maxConcurrentCalls` for one class of calls. Those above it wait in order. */
export class Slots {
  readonly #max: number
  readonly #running = new Set<object>()
  readonly #waiting = new Map<object, () => void>()

  constructor (max: number) {
    this.#max = max
  }

  get isFull (): boolean { return this.#running.size >= this.#max }

  get waiting (): object[] { return [...this.#waiting.keys()] }

  take (call: object): void { this.#running.add(call) }

  /** Calls `start` when the call has got a slot. */
  wait (call: object, start: () => void): void {
    // It must keep the async context of its own callback, which holds a tracer's span.
    this.#waiting.set(call, AsyncResource.bind(start))
  }

  /** Returns true if the call was waiting. Its `start` is forgotten. */
  stopWaiting (call: object): boolean { return this.#waiting.delete(call) }

  release (call: object): void {
    if (!this.#running.delete(call) || this.#waiting.size === 0) return
    const [first] = this.#waiting
    if (first === undefined) return
    const [next, start] = first
    this.stopWaiting(next)
    this.#running.add(next)
    // Not inside the code that has settled the other call.
    queueMicrotask(start)
  }
}
