import { setTimeout as later } from 'node:timers/promises'
import type { Test } from 'tap'

const SENDERS = 4
const PAUSE_MS = 10
/** The number of restarts in each run. */
const RESTARTS = 2

/** The number of responses, by their status code. */
export type Statuses = Partial<Record<number, number>>

/**
 * Keeps sending POST requests, which a proxy does not retry. Returns a function that stops, prints
 * the statuses, and resolves with them. It rejects if a request has got no response.
 */
export function startPosts (t: Test, url: string): () => Promise<Statuses> {
  const statuses: Statuses = {}
  const stopped = new AbortController()
  t.teardown(() => stopped.abort())

  async function keepPosting (): Promise<void> {
    while (!stopped.signal.aborted) {
      const response = await fetch(url, { method: 'POST' })
      await response.arrayBuffer()
      statuses[response.status] = (statuses[response.status] ?? 0) + 1
      await later(PAUSE_MS)
    }
  }

  const senders = Promise.all(Array.from({ length: SENDERS }, keepPosting))
  return async () => {
    stopped.abort()
    await senders
    t.comment(`POST requests by status: ${JSON.stringify(statuses)}`)
    return statuses
  }
}

/**
 * Checks the statuses of a rolling restart behind nginx, which has no readiness check. A request
 * that reaches a node at the moment when it stops listening gets 502, so each sender can lose one.
 */
export function expectServed (t: Test, statuses: Statuses): void {
  const { 204: served = 0, 502: reset = 0, ...others } = statuses
  t.ok(served > 0, 'HTTP requests are served')
  t.strictSame(others, {}, 'none gets 503')
  t.ok(reset <= SENDERS * RESTARTS, `${reset} have reached a node that stopped listening`)
}
