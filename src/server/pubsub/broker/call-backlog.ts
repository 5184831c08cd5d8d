/** A response that takes longer than this has been queued, in this process or at the broker. */
const LATE_MS = 1_000

/** Observes the engine calls that joins wait for, to tell a long queue from an outage. */
export class CallBacklog {
  /** See `BrokerBacklog.backlogMovedAt`. */
  movedAt = -Infinity
  #pending = 0

  async track<T> (call: () => Promise<T>): Promise<T> {
    const calledAt = performance.now()
    this.#pending++
    try {
      const result = await call()
      const now = performance.now()
      if (now - calledAt > LATE_MS && this.#pending > 1) this.movedAt = now
      return result
    } finally {
      this.#pending--
    }
  }
}
