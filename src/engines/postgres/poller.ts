import { setTimeout as delay } from 'node:timers/promises'
import type { Query } from './connection.ts'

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

const SWEEP_INTERVAL_MS = 10_000
const RETRY_MS = 500
/** Counting visits every row, so it is limited in both frequency and size. */
const COUNT_INTERVAL_MS = 1_000
const MAX_COUNTED = 100_000

/**
 * The background work of a session: relays the outbox into the history, and deletes expired rows.
 * Every node does both, so there is no leader to elect.
 */
export class Poller {
  readonly #options: PollerOptions
  #countedAt = -Infinity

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
    const { query, quotedSchema, pollMs, onBacklog } = this.#options
    let isDrained = false
    try {
      const [{ has_more: hasMore, min_pause_ms: minPauseMs }] =
        await query(`SELECT * FROM ${quotedSchema}.relay()`) as
          [{ has_more: 't' | 'f', min_pause_ms: string }]
      isDrained = hasMore === 'f'
      return isDrained ? Math.max(pollMs, Number(minPauseMs)) : 0
    } finally {
      // The backlog matters most when the relay fails.
      if (isDrained) onBacklog(0)
      else await this.#countBacklog()
    }
  }

  async #countBacklog (): Promise<void> {
    const { query, quotedSchema, onBacklog } = this.#options
    if (performance.now() - this.#countedAt < COUNT_INTERVAL_MS) return
    this.#countedAt = performance.now()
    const [{ count }] = await query(
      `SELECT count(*) FROM (SELECT FROM ${quotedSchema}.pending LIMIT ${MAX_COUNTED}) AS counted`
    ) as [{ count: string }]
    onBacklog(Number(count))
  }

  async #sweep (): Promise<number> {
    const { query, quotedSchema } = this.#options
    const [{ has_more: hasMore }] =
      await query(`SELECT ${quotedSchema}.sweep() AS has_more`) as [{ has_more: 't' | 'f' }]
    return hasMore === 't' ? 0 : SWEEP_INTERVAL_MS
  }
}
