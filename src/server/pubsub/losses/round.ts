import type { Listener } from '../listener.ts'

/** Ends one join, or gives one subscriber a gap. Never throws, and calls no application code. */
export type Reload = () => void

export interface Plan {
  readonly listeners: ReadonlyMap<Listener, Reload>
  /** The reloads of connections and joins. */
  readonly views: readonly Reload[]
  /** Runs the callbacks that the reloads so far have made due. */
  notify (): void
}

export const STEP_MS = 100
/**
 * With the delays of its timers, a round takes at most 30 s. It counts steps and not time, so that
 * a busy node does not catch up all at once.
 */
const MAX_STEPS = 280
/** How long the views wait for the listeners, which may be refilling a cache that they read. */
const MAX_WAITING_STEPS = 50

/** One paced reload of everything on this node that has said how to reload after a crash. */
export class Round {
  readonly #plan: Plan
  readonly #listenerReloads: Reload[]
  readonly #viewReloads: Reload[]
  readonly #reloadsPerStep: number
  #waitingStepsLeft = MAX_WAITING_STEPS

  constructor (plan: Plan) {
    this.#plan = plan
    this.#listenerReloads = [...plan.listeners.values()].reverse()
    this.#viewReloads = plan.views.toReversed()
    const steps = plan.listeners.size === 0 ? MAX_STEPS : MAX_STEPS - MAX_WAITING_STEPS
    this.#reloadsPerStep = Math.ceil(this.#reloadsLeft / steps)
  }

  get isOver (): boolean { return this.#reloadsLeft === 0 }

  get #reloadsLeft (): number { return this.#listenerReloads.length + this.#viewReloads.length }

  /** Call it every STEP_MS, until `isOver`. Returns false if it has only waited for a listener. */
  step (): boolean {
    if (this.#listenerReloads.length > 0) this.#reload(this.#listenerReloads)
    else if (this.#waitsForListeners()) return false
    else this.#reload(this.#viewReloads)
    return true
  }

  #reload (reloads: Reload[]): void {
    for (const reload of reloads.splice(-this.#reloadsPerStep)) reload()
    this.#plan.notify()
  }

  #waitsForListeners (): boolean {
    const isWaiting = this.#waitingStepsLeft > 0 &&
      this.#plan.listeners.keys().some(({ isReloading }) => isReloading)
    this.#waitingStepsLeft = isWaiting ? this.#waitingStepsLeft - 1 : 0
    return isWaiting
  }
}
