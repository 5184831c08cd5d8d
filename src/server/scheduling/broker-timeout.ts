export interface BrokerBacklog {
  /**
   * When the broker last responded late to one of this node's calls while others were pending, in
   * ms of `performance.now()`.
   */
  readonly backlogMovedAt: number
}

/** What adjusts a join's wait for the broker. */
export interface BrokerCondition extends BrokerBacklog {
  /** How long the current outage has lasted. The wait is shorter by this much. */
  readonly outageMs: number
}

/** For a wait outside a join, which neither an outage nor a backlog adjusts. */
export const FIXED_WAIT: BrokerCondition = { outageMs: 0, backlogMovedAt: -Infinity }

/**
 * How long a join waits for the broker to confirm a subscription. It is longer than the 3 s by
 * which an unresponsive node can delay readiness. It counts from the start of an outage, so that
 * during a long one no join holds the mailbox.
 */
export const READY_TIMEOUT_MS = 5_000

/**
 * After this long without its broker, a node has no connection left that waits for a revocation.
 * The other nodes count on that when they stop waiting for it, 3 s later.
 */
export const CUT_OFF_MS = 12_000

/** A backlog that has not moved for this long is stuck. */
const STUCK_MS = 2_000
/** A moving backlog extends a wait up to this length. */
const MAX_WAIT_MS = 60_000
/** A timer that is later than this shows that the process was busy or suspended. */
const TOLERATED_LAG_MS = 100
/** After a late timer, the process gets this long to read responses, at most this many times. */
const GRACE_MS = 100
const MAX_GRACE_PERIODS = 20

/**
 * Limits a wait for the broker, without blaming it for this node's overload.
 *
 * After a deployment, thousands of joins queue their calls on a node that is short of CPU. Failing
 * them would discard their work and add their retries to that queue, until none succeeds.
 */
export class BrokerTimeout {
  readonly #backlog: BrokerBacklog
  readonly #deadline: () => number
  readonly #onTimeout: () => void
  readonly #startedAt = performance.now()
  #gracePeriods = 0
  #timer: NodeJS.Timeout | undefined
  #immediate: NodeJS.Immediate | undefined

  /** `deadline` returns ms of `performance.now()`. Its result may increase during the wait. */
  constructor (backlog: BrokerBacklog, deadline: () => number, onTimeout: () => void) {
    this.#backlog = backlog
    this.#deadline = deadline
    this.#onTimeout = onTimeout
    this.#checkAfter(Math.max(0, deadline() - this.#startedAt))
  }

  stop (): void {
    clearTimeout(this.#timer)
    clearImmediate(this.#immediate)
  }

  #checkAfter (ms: number): void {
    const dueAt = performance.now() + ms
    this.#timer = setTimeout(() => {
      // Timers run before sockets are read, and the response may be waiting in one.
      this.#immediate = setImmediate(() => this.#check(dueAt))
    }, ms)
  }

  #check (dueAt: number): void {
    const now = performance.now()
    const stuckAt = Math.min(this.#backlog.backlogMovedAt + STUCK_MS, this.#startedAt + MAX_WAIT_MS)
    const leftMs = Math.max(this.#deadline(), stuckAt) - now
    if (leftMs > 0) return this.#checkAfter(Math.max(leftMs, GRACE_MS))
    const wasBusy = now - dueAt > TOLERATED_LAG_MS
    if (wasBusy && this.#gracePeriods++ < MAX_GRACE_PERIODS) return this.#checkAfter(GRACE_MS)
    this.#onTimeout()
  }
}

/** Settles like the promise, or rejects with `createError()` after a `BrokerTimeout`. */
export function withBrokerTimeout<T> (
  backlog: BrokerBacklog, deadline: () => number, promise: Promise<T>, createError: () => Error
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timeout = new BrokerTimeout(backlog, deadline, () => reject(createError()))
    void promise.then(resolve, reject).then(() => timeout.stop())
  })
}
