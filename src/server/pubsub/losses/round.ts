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
/** The views may spread over this many steps, even if the listeners have used up the round. */
const MIN_VIEW_STEPS = 20

/** One paced reload of everything on this node that has said how to reload after a crash. */
export class Round {
  readonly #plan: Plan
  readonly #listenerReloads: Reload[]
  #viewReloads: Reload[]
  /** Lists the views again after the listeners, because a new one may have read a stale cache. */
  #replanning: Generator<void, Plan> | undefined
  #reloadsPerStep: number
  #stepsLeft = MAX_STEPS
  #waitingStepsLeft = MAX_WAITING_STEPS

  constructor (plan: Plan, planAgain: () => Generator<void, Plan>) {
    this.#plan = plan
    this.#listenerReloads = [...plan.listeners.values()].reverse()
    this.#viewReloads = plan.views.toReversed()
    if (plan.listeners.size > 0) this.#replanning = planAgain()
    const steps = plan.listeners.size === 0 ? MAX_STEPS : MAX_STEPS - MAX_WAITING_STEPS
    this.#reloadsPerStep = Math.ceil(this.#reloadsLeft / steps)
  }

  get isOver (): boolean { return this.#reloadsLeft === 0 && this.#replanning === undefined }

  get #reloadsLeft (): number { return this.#listenerReloads.length + this.#viewReloads.length }

  /** Call it every STEP_MS, until `isOver`. Returns false if it has only waited for a listener. */
  step (): boolean {
    const stepsLeft = this.#stepsLeft--
    if (this.#listenerReloads.length > 0) this.#reload(this.#listenerReloads)
    else if (this.#waitsForListeners()) return false
    else if (this.#replanViews(stepsLeft)) this.#reload(this.#viewReloads)
    return true
  }

  /** Handles one slice. Returns true when the list of views is final. */
  #replanViews (stepsLeft: number): boolean {
    if (this.#replanning === undefined) return true
    const slice = this.#replanning.next()
    if (slice.done !== true) return false
    this.#replanning = undefined
    this.#viewReloads = slice.value.views.toReversed()
    const pace = Math.ceil(this.#reloadsLeft / Math.max(stepsLeft, MIN_VIEW_STEPS))
    this.#reloadsPerStep = Math.max(pace, this.#reloadsPerStep)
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
