import * as timers from 'node:timers'

// Captured at load time, before most tests fake them. Not the globals, which Jest and Vitest
// replace, and on which a test may spy. Not the default export, which a mock may lack.
const { setInterval, clearInterval } = timers

/**
 * Starts an unref'd interval that a test's fake timers do not advance. Returns undefined if this
 * module was loaded after fake timers had replaced the functions of `node:timers`.
 */
export function startRealInterval (task: () => void, ms: number): NodeJS.Timeout | undefined {
  // A mock of the module may lack the function, and Sinon's fake timers mark theirs.
  if (typeof setInterval !== 'function' || 'clock' in setInterval) return undefined
  const interval = setInterval(task, ms)
  // A stub may return anything.
  const handle = interval as Partial<NodeJS.Timeout> | undefined
  handle?.unref?.()
  if (handle?.hasRef?.() !== true) return interval
  // Only the timers of node:test ignore `unref`. Clearing this one later, after their reset, would
  // cancel a timer of the next test.
  stopRealInterval(interval)
  return undefined
}

export function stopRealInterval (interval: NodeJS.Timeout | undefined): void {
  if (interval !== undefined) clearInterval?.(interval)
}
