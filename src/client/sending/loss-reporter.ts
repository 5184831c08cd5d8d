import type { SafeCall } from '../safe-call.ts'
import type { LostReason, UntypedOptions } from '../types.ts'

/** The least time between two warnings. */
const WARNING_INTERVAL_MS = 60_000

/** Tells the application of its one-way messages that were not handled, or may not have been. */
export class LossReporter {
  readonly hasCallbacks: boolean
  readonly #options: UntypedOptions
  readonly #safeCall: SafeCall
  /** The messages so far that no callback has received, by their fate. */
  readonly #counts: Partial<Record<LostReason | 'dropped', number>> = {}
  #warnedAt = -Infinity

  constructor (options: UntypedOptions, safeCall: SafeCall) {
    this.hasCallbacks = Boolean(options.onDrop ?? options.onLost)
    this.#options = options
    this.#safeCall = safeCall
  }

  /** `isEvicted` is true if `queue.policy` has asked for the drop, which then needs no warning. */
  drop (message: unknown, isEvicted: boolean): void {
    const { onDrop } = this.#options
    if (onDrop) this.#safeCall(() => onDrop(message))
    else if (!isEvicted) this.#warn('dropped')
  }

  lose (message: unknown, reason: LostReason): void {
    const { onLost } = this.#options
    if (onLost) this.#safeCall(() => onLost(message, reason))
    else this.#warn(reason)
  }

  /** Leaves out the messages, which may hold secrets. An error would end a Node process. */
  #warn (fate: LostReason | 'dropped'): void {
    this.#counts[fate] = (this.#counts[fate] ?? 0) + 1
    if (performance.now() - this.#warnedAt < WARNING_INTERVAL_MS) return
    this.#warnedAt = performance.now()
    // Deferred, so that it counts all messages of this disconnect.
    void Promise.resolve().then(() => {
      const text = 'fastify-websock: messages may not have been handled; set onDrop and onLost'
      // eslint-disable-next-line no-console -- a client has no logger
      console.warn(text, { ...this.#counts })
    })
  }
}
