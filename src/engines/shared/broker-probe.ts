export interface BrokerProbeOptions {
  /**
   * Sends a probe, such as a ping. Resolves with true if the broker answered, and with false if the
   * outcome is unknown. Must not reject.
   */
  readonly probe: () => Promise<boolean>
  /** Called with the time at which an answered probe was sent, in ms of `performance.now()`. */
  readonly onAnswer: (sentAt: number) => void
  /** Called on every tick once nothing has been received for TIMEOUT_TICKS ticks. */
  readonly onTimeout: () => void
}

const TICK_MS = 1_000
/**
 * The timeout counts ticks instead of milliseconds, so that a process that was suspended or blocked
 * reads its sockets before it blames the broker. An unresponsive broker is detected after 6 to 7 s;
 * the documented limit is 10 s.
 */
const TIMEOUT_TICKS = 6

/** A heartbeat for a broker connection: probes it every second, and reports a timeout. */
export class BrokerProbe {
  readonly #options: BrokerProbeOptions
  #timer: NodeJS.Timeout | undefined
  #isProbeInFlight = false
  #silentTicks = 0

  constructor (options: BrokerProbeOptions) {
    this.#options = options
  }

  /** Starts probing. Idempotent. */
  start (): void {
    if (this.#timer !== undefined) return
    this.#silentTicks = 0
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref()
  }

  /** Stops probing, and ignores the answer to a probe in flight. Idempotent. */
  stop (): void {
    clearInterval(this.#timer)
    this.#timer = undefined
    this.#isProbeInFlight = false
  }

  /**
   * Restarts the timeout. Call it for everything received. Unlike an answered probe, that shows
   * only that the broker is alive, not that all earlier publications have arrived.
   */
  recordActivity (): void {
    this.#silentTicks = 0
  }

  #tick (): void {
    if (++this.#silentTicks > TIMEOUT_TICKS) return this.#options.onTimeout()
    if (!this.#isProbeInFlight) void this.#probe()
  }

  async #probe (): Promise<void> {
    const timer = this.#timer
    const sentAt = performance.now()
    this.#isProbeInFlight = true
    const isAnswered = await this.#options.probe()
    // Probing was stopped or restarted in the meantime.
    if (timer !== this.#timer) return
    this.#isProbeInFlight = false
    if (!isAnswered) return
    this.recordActivity()
    this.#options.onAnswer(sentAt)
  }
}
