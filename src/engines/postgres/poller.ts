import { setTimeout as delay } from 'node:timers/promises'
import type { Query } from './connection.ts'
import { MAX_PAUSE_MS, PAUSE_FACTOR, RELAY_BATCH } from './sql/outbox.ts'

export interface PollerOptions {
  readonly query: Query
  readonly quotedSchema: string
  readonly pollMs: number
  /** Stops the poller. */
  readonly signal: AbortSignal
  /** Reports the number of committed messages that remain in the outbox after a poll. */
  readonly onBacklog: (messages: number) => void
  readonly onError: (error: unknown) => void
}

/** The result of the SQL function `relay`. */
interface Relayed {
  readonly has_more: boolean
  readonly min_pause_ms: number
}

const SWEEP_INTERVAL_MS = 10_000
const RETRY_MS = 500
/** Counting visits every row, so it is limited in both frequency and size. */
const COUNT_INTERVAL_MS = 1_000
const MAX_COUNTED = 100_000
/** The pause while another node drains a backlog. Taking over costs a scan of the outbox. */
const STANDBY_MS = 1_000

/**
 * The background work of a session: relays the outbox into the history, and deletes expired rows.
 * Every node tries both, so there is no leader to elect.
 */
export class Poller {
  readonly #options: PollerOptions
  #backlog = 0
  #nextCountAt = 0
  /** The pause that the last poll has asked for. */
  #lastMinPauseMs = 0

  constructor (options: PollerOptions) {
    this.#options = options
  }

  start (): void {
    void this.#repeat(() => this.#relay())
    void this.#repeat(() => this.#sweep())
  }

  /** `step` resolves with the pause before its next call. */
  async #repeat (step: () => Promise<number>): Promise<void> {
    const { signal, onError } = this.#options
    while (!signal.aborted) {
      const pauseMs = await step().catch((error: unknown) => {
        // Closing the session rejects its statements, and its own failure is reported elsewhere.
        if (!signal.aborted) onError(error)
        return RETRY_MS
      })
      if (pauseMs > 0) await delay(pauseMs, undefined, { ref: false })
    }
  }

  async #relay (): Promise<number> {
    const { pollMs } = this.#options
    let relayed: Relayed | undefined
    try {
      relayed = await this.#callUnlessRunning<Relayed>('relay')
    } finally {
      // The backlog matters most when the relay fails.
      if (relayed?.has_more === false) this.#reportBacklog(0)
      else await this.#countBacklog()
    }
    if (relayed === undefined) {
      return this.#backlog > RELAY_BATCH ? Math.max(pollMs, STANDBY_MS) : pollMs
    }
    // A single slow poll says nothing about the next one, so backing off takes two in a row.
    const minPauseMs = Math.min(relayed.min_pause_ms, this.#lastMinPauseMs)
    this.#lastMinPauseMs = relayed.min_pause_ms
    return relayed.has_more ? 0 : Math.max(pollMs, minPauseMs)
  }

  async #countBacklog (): Promise<void> {
    const { query, quotedSchema } = this.#options
    const startedAt = performance.now()
    if (startedAt < this.#nextCountAt) return
    this.#nextCountAt = startedAt + COUNT_INTERVAL_MS
    const [{ count }] = await query(
      `SELECT count(*) FROM (SELECT FROM ${quotedSchema}.pending LIMIT ${MAX_COUNTED}) AS counted`
    ) as [{ count: string }]
    this.#reportBacklog(Number(count))
    // Like a poll, counting is slow while VACUUM is held back.
    const pauseMs = Math.min(PAUSE_FACTOR * (performance.now() - startedAt), MAX_PAUSE_MS)
    this.#nextCountAt = Math.max(this.#nextCountAt, startedAt + pauseMs)
  }

  #reportBacklog (messages: number): void {
    this.#backlog = messages
    this.#options.onBacklog(messages)
  }

  async #sweep (): Promise<number> {
    const hasMore = await this.#callUnlessRunning<boolean>('sweep')
    return hasMore === true ? 0 : SWEEP_INTERVAL_MS
  }

  /**
   * Calls a function, or resolves with undefined if another node is running it. Otherwise all nodes
   * would queue for the writer lock, ahead of their clients. The key of the advisory lock is
   * derived from the random channel name, so it collides with no other schema or application.
   */
  async #callUnlessRunning <Result>(name: 'relay' | 'sweep'): Promise<Result | undefined> {
    const { query, quotedSchema } = this.#options
    const [row] = await query<{ result: string | null }>(`
      SELECT CASE WHEN pg_try_advisory_xact_lock(hashtextextended(channel || ' ${name}', 0))
        THEN to_json(${quotedSchema}.${name}())
      END AS result
      FROM ${quotedSchema}.engine`)
    return typeof row?.result === 'string' ? JSON.parse(row.result) as Result : undefined
  }
}
