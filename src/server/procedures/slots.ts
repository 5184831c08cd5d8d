import { AsyncResource } from 'node:async_hooks'
import type { CallsOwner } from './owner.ts'

type SlotsOwner = Pick<CallsOwner, 'closeIfDue' | 'transport'>

/** Implements `maxConcurrentCalls` for one class of calls. Those above it wait in order. */
export class Slots {
  readonly #max: number
  readonly #connection: SlotsOwner
  readonly #waiting = new Map<object, () => void>()
  #taken = 0

  constructor (max: number, connection: SlotsOwner) {
    this.#max = max
    this.#connection = connection
  }

  get #slice (): SlotsOwner['transport']['slice'] { return this.#connection.transport.slice }

  /** Also true while a free slot waits for its turn, so that no call overtakes another. */
  get isFull (): boolean { return this.#taken >= this.#max || this.#waiting.size > 0 }

  get waiting (): object[] { return [...this.#waiting.keys()] }

  take (): void { this.#taken++ }

  /** Calls `start` when the call has got a slot. */
  wait (call: object, start: () => void): void {
    // It must keep the async context of its own callback, which holds a tracer's span.
    this.#waiting.set(call, AsyncResource.bind(start))
  }

  /** Returns true if the call was waiting. Its `start` is forgotten. */
  stopWaiting (call: object): boolean { return this.#waiting.delete(call) }

  /** Call it once for each slot: after `take`, or after the `start` of `wait` was called. */
  release (): void {
    this.#taken--
    this.#slice.measure()
    if (this.#waiting.size > 0) this.#startSoon()
  }

  /** Not inside the code that has settled the other call, or that is closing the connection. */
  #startSoon (): void {
    queueMicrotask(() => {
      if (this.#slice.isUsedUp) this.#slice.wait(() => this.#startSoon())
      else this.#startFirst()
    })
  }

  #startFirst (): void {
    this.#connection.closeIfDue()
    const [first] = this.#waiting
    if (first === undefined || this.#taken >= this.#max) return
    const [next, start] = first
    this.stopWaiting(next)
    this.take()
    start()
    this.#slice.measure()
  }
}
