import type { Announcement } from '../broker/envelope.ts'

export interface StaleJoinsOwner {
  /** The topics that are in use on this node. */
  names (): Iterable<string>
  /** Ends the joins and streams of a topic with 503. Returns false if it has none. */
  interruptJoins (topic: string): boolean
}

/** The minimum time between two reloads that other nodes cause. */
export const COOLDOWN_MS = 5_000
/** An announcement of all topics is spread over 5 s. */
const SWEEP_STEPS = 50
const SWEEP_STEP_MS = 100

/**
 * Interrupts the joins of the topics on which another node has lost publications, so that their
 * clients rejoin and reload. Each rejoin may query a database, so the interruptions are paced.
 */
export class StaleJoins {
  readonly #subscriptions: StaleJoinsOwner
  /** The topics that were interrupted within COOLDOWN_MS, and whether they are due again. */
  readonly #cooldowns = new Map<string, { isDue: boolean }>()
  /** The topics that wait for their turn after an announcement of all topics. */
  readonly #sweep = new Set<string>()
  /** May be a fraction. */
  #topicsPerStep = 0
  #isSweeping = false

  constructor (subscriptions: StaleJoinsOwner) {
    this.#subscriptions = subscriptions
  }

  receive (announcement: Announcement): void {
    if (announcement.all === true) this.interruptAll()
    else for (const topic of announcement.topics) this.#interrupt(topic)
  }

  /** Interrupts the joins of all topics, a few topics at a time. */
  interruptAll (): void {
    for (const topic of this.#subscriptions.names()) this.#sweep.add(topic)
    this.#topicsPerStep = this.#sweep.size / SWEEP_STEPS
    if (!this.#isSweeping) this.#continueSweep(1)
  }

  /** `allowance` is the number of topics for this step. A remainder carries over to the next. */
  #continueSweep (allowance: number): void {
    for (const topic of this.#sweep) {
      if (allowance < 1) break
      allowance--
      this.#sweep.delete(topic)
      this.#interrupt(topic)
    }
    this.#isSweeping = this.#sweep.size > 0
    if (!this.#isSweeping) return
    setTimeout(() => this.#continueSweep(allowance + this.#topicsPerStep), SWEEP_STEP_MS).unref()
  }

  #interrupt (topic: string): void {
    const cooldown = this.#cooldowns.get(topic)
    if (cooldown !== undefined) cooldown.isDue = true
    else if (this.#subscriptions.interruptJoins(topic)) this.#startCooldown(topic)
  }

  #startCooldown (topic: string): void {
    const cooldown = { isDue: false }
    this.#cooldowns.set(topic, cooldown)
    setTimeout(() => {
      this.#cooldowns.delete(topic)
      if (cooldown.isDue) this.#interrupt(topic)
    }, COOLDOWN_MS).unref()
  }
}
