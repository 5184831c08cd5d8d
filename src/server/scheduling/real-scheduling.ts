import * as timers from 'node:timers'
import * as timerPromises from 'node:timers/promises'

/*
 * Defers work in ways that a test's fake timers do not stop, whether they were installed before or
 * after this module was loaded. A fake never runs its tasks once the test has restored the real
 * function, so only a real one may be kept.
 */

const loadedNextTick = process.nextTick
// A test may replace the module or the global alone.
const realSetImmediate =
  [timers.setImmediate, globalThis.setImmediate].find((each) => isReal(each, 'setImmediate'))

/** Like `process.nextTick`. */
export const nextTick: (task: () => void) => void =
  isReal(loadedNextTick, 'nextTick') ? loadedNextTick : (task) => process.nextTick(task)

/** Like `setImmediate`. The result has no `unref` if the module was loaded under fake timers. */
export const nextTurn: (task: () => void) => { unref?: () => unknown } =
  realSetImmediate ?? afterYield

/** A fake timer lacks the real name. A mock function may have it, but also has `mock`. */
function isReal (
  loaded: { readonly name: string, readonly mock?: unknown } | undefined, name: string
): boolean {
  return loaded?.name === name && loaded.mock === undefined
}

/** No library fakes `scheduler.yield`, which calls Node's own `setImmediate`. */
function afterYield (task: () => void): object {
  // Outside the microtask, so that the task's own ticks precede its promises, as in an immediate.
  return timerPromises.scheduler.yield().then(() => nextTick(task))
}
