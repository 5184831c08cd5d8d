import type { Teardown } from './server.ts'

const TICK_MS = 50

/**
 * Measures how long this process is stalled because the machine is busy. Returns a function that
 * returns the total so far, in milliseconds. Add it to any time limit that depends on this
 * process's timers.
 */
export function measurePauses (t: Teardown): () => number {
  let pausedMs = 0
  let last = performance.now()
  const tick = (): void => {
    const now = performance.now()
    pausedMs += Math.max(0, now - last - TICK_MS)
    last = now
  }
  const timer = setInterval(tick, TICK_MS)
  t.teardown(() => clearInterval(timer))
  return () => {
    tick()
    return pausedMs
  }
}
