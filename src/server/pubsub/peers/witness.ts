export interface WitnessOwner {
  /** The number of other nodes. */
  countPeers (): number
  /** Sends a heartbeat at the end of this event loop turn. */
  beatSoon (): void
}

/** The shortest interval between two extra heartbeats. */
const MIN_INTERVAL_MS = 100
/** In a large cluster it is longer, so that a node receives at most 250 of them a second. */
const INTERVAL_MS_PER_PEER = 4

/**
 * Follows this node's publications with an extra heartbeat, so that a short loss inside the broker
 * takes a heartbeat with it, and is noticed.
 */
export class Witness {
  readonly #owner: WitnessOwner
  #timer: NodeJS.Timeout | undefined
  #isDue = false

  constructor (owner: WitnessOwner) {
    this.#owner = owner
  }

  onPublished (): void {
    this.#isDue = true
    if (this.#timer !== undefined) return
    this.#owner.beatSoon()
    const ms = Math.max(MIN_INTERVAL_MS, INTERVAL_MS_PER_PEER * this.#owner.countPeers())
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      if (this.#isDue) this.onPublished()
    }, ms).unref()
  }

  onHeartbeat (): void { this.#isDue = false }
}
