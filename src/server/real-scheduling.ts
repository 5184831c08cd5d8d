import * as timers from 'node:timers'
import * as timerPromises from 'node:timers/promises'

/*
 * Defers work in ways that a test's fake timers do not stop, whether they were installed before or
 * after this module was loaded. A fake never runs its tasks once the test has restored the real
 * function, so only a real one may be kept. No fake of Sinon, Jest or node:test has the real name.
 */

const loadedNextTick = process.nextTick
// Not the global, which a test may replace alone. A mock of the module may lack the function.
const loadedSetImmediate = timers.setImmediate as typeof timers.setImmediate | undefined

/** Like `process.nextTick`. */
export const nextTick: (task: () => void) => void =
  loadedNextTick.name === 'nextTick' ? loadedNextTick : (task) => process.nextTick(task)

/** Like `setImmediate`. The result has no `unref` if the module was loaded under fake timers. */
export const nextTurn: (task: () => void) => { unref?: () => unknown } =
  loadedSetImmediate?.name === 'setImmediate' ? loadedSetImmediate : afterYield

/** No library fakes `scheduler.yield`, which calls Node's own `setImmediate`. */
function afterYield (task: () => void): object {
  // Outside the microtask, so that the task's own ticks precede its promises, as in an immediate.
  return timerPromises.scheduler.yield().then(() => nextTick(task))
}
