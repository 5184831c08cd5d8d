import timers from 'node:timers'

// Captured at load time, before most tests fake them. Not the globals, which Jest and Vitest
// replace, and on which a test may spy.
const { setInterval, clearInterval } = timers

/**
 * Starts an unref'd interval that a test's fake timers do not advance. Returns undefined if this
 * module was loaded after fake timers had replaced the functions of `node:timers`.
 */
export function startRealInterval (task: () => void, ms: number): NodeJS.Timeout | undefined {
  // Sinon's fake timers mark their functions.
  if ('clock' in setInterval) return undefined
  // A stub may return nothing.
  const interval = setInterval(task, ms) as NodeJS.Timeout | undefined
  interval?.unref()
  if (interval?.hasRef() !== true) return interval
  // Only the timers of node:test ignore `unref`. Clearing this one later, after their reset, would
  // cancel a timer of the next test.
  clearInterval(interval)
  return undefined
}

export function stopRealInterval (interval: NodeJS.Timeout | undefined): void {
  if (interval !== undefined) clearInterval(interval)
}
