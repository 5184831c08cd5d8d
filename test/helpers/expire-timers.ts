import { createHook } from 'node:async_hooks'
import type { Teardown } from './server.ts'
import { until } from './until.ts'

/** Node has no public way to read a timer's length or to run it early. */
interface Timer extends NodeJS.Timeout {
  readonly _idleTimeout: number
  readonly _destroyed: boolean
  readonly _onTimeout: (...args: unknown[]) => void
  readonly _timerArgs: unknown[] | undefined
}

/**
 * For timeouts that ignore fake clocks, such as those of `src/testing`. Choose an `ms` that never
 * passes in a test. The returned function waits for a pending timer of that length, and fires it.
 */
export function expireTimers (t: Teardown, ms: number): () => Promise<void> {
  const timers: Timer[] = []
  const hook = createHook({
    init (_id, type, _triggerId, resource) {
      if (type === 'Timeout') timers.push(resource as Timer)
    }
  }).enable()
  t.teardown(() => hook.disable())
  const findPending = (): Timer | undefined =>
    timers.find((timer) => !timer._destroyed && timer._idleTimeout === ms)
  return async () => {
    await until(() => findPending() !== undefined, `a timer of ${ms} ms`)
    const timer = findPending()!
    const { _onTimeout: task, _timerArgs: args = [] } = timer
    clearTimeout(timer)
    task(...args)
  }
}
