import { MAX_TIMER_MS } from '../server/scheduling/event-loop.ts'
import { nextTurn } from '../server/scheduling/real-scheduling.ts'

// Captured at import, so that the timeouts of the helpers still work under a user's fake timers.
const { clearTimeout, setTimeout } = globalThis
// Unlike `performance.now`, no fake clock replaces it.
const uptime = process.uptime.bind(process)

/** Monotonic time in milliseconds, unaffected by fake timers. */
export function now (): number {
  return uptime() * 1000
}

/** Calls `task` once, after `ms`. Returns a function that cancels it. */
export function after (ms: number, task: () => void): () => void {
  const timer = setTimeout(task, Math.min(ms, MAX_TIMER_MS))
  return () => clearTimeout(timer)
}

/** Resolves after pending I/O callbacks have run, like `setImmediate`. */
export async function turn (): Promise<void> {
  await new Promise<void>((resolve) => { nextTurn(resolve) })
}
