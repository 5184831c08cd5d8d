import { ClientError, type ClientErrorCode, type ClientErrorOptions } from '../client-error.ts'
import { warn } from '../environment.ts'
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
  /** Why the client has last decided against sending a message, as the end of a warning. */
  #cause = ''
  #warnedAt = -Infinity

  constructor (options: UntypedOptions, safeCall: SafeCall) {
    this.hasCallbacks = Boolean(options.onDrop ?? options.onLost)
    this.#options = options
    this.#safeCall = safeCall
  }

  /** Reports a message that has not run, with the error that a request would reject with. */
  drop (message: unknown, code: ClientErrorCode, options: ClientErrorOptions | undefined): void {
    const { onDrop } = this.#options
    if (onDrop) this.#safeCall(() => onDrop(message, new ClientError(code, false, options)))
    // `queue.policy` has asked for an eviction, which then needs no warning.
    else if (code !== 'dropped') this.#warn('dropped', code === 'lost' && options?.explanation)
  }

  lose (message: unknown, reason: LostReason): void {
    const { onLost } = this.#options
    if (onLost) this.#safeCall(() => onLost(message, reason))
    else this.#warn(reason)
  }

  /** Leaves out the messages, which may hold secrets. */
  #warn (fate: LostReason | 'dropped', cause?: string | false): void {
    this.#counts[fate] = (this.#counts[fate] ?? 0) + 1
    if (cause) this.#cause = ` (last drop: ${cause})`
    if (performance.now() - this.#warnedAt < WARNING_INTERVAL_MS) return
    this.#warnedAt = performance.now()
    // Deferred, so that it counts all messages of this disconnect.
    void Promise.resolve().then(() => {
      const text = 'messages may not have been handled; set onDrop and onLost'
      warn(text + this.#cause, { ...this.#counts })
    })
  }
}
