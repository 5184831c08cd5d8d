import type { Numbers } from './sequence.ts'

interface Heartbeat {
  readonly number: number
  /** In ms of `performance.now()`. */
  readonly sentAt: number
}

const NONE: Heartbeat = { number: 0, sentAt: 0 }

/** Numbers the heartbeats of this node. The README of this folder explains the rules. */
export class Numbering {
  #count = 0
  /** The latest heartbeat that is not known to have failed. */
  #previous = NONE
  #accepted = NONE
  #required = NONE
  #hasPublished = false

  onPublished (): void { this.#hasPublished = true }

  /** @param send Sends a heartbeat, and resolves with true if the broker accepts it. */
  send (send: (numbers: Numbers) => Promise<boolean>): void {
    const heartbeat = { number: ++this.#count, sentAt: performance.now() }
    // A publication lies between two heartbeats, and its loss may have taken either with it.
    const required = this.#hasPublished ? this.#previous : this.#required
    if (this.#hasPublished) this.#required = heartbeat
    this.#hasPublished = false
    this.#previous = heartbeat
    const ageMs = required === NONE ? 0 : heartbeat.sentAt - required.sentAt
    void send([heartbeat.number, required.number, Math.ceil(ageMs)]).then((isAccepted) => {
      if (isAccepted) this.#accepted = heartbeat
      else this.#forgetUnaccepted()
    })
  }

  /** This node knows of such a loss, and announces its topics. Nobody else needs to reload. */
  #forgetUnaccepted (): void {
    this.#previous = this.#accepted
    if (this.#required.number > this.#accepted.number) this.#required = this.#accepted
  }
}
