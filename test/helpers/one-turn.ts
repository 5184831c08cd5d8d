import { TimeSlice } from '../../src/server/transport/time-slice.ts'
import type { Random } from './random.ts'
import type { Teardown } from './server.ts'

/**
 * Keeps connections from taking turns until the test ends. For a test that needs a read to be
 * handled in one turn of the event loop, which on a busy machine can take more than a time slice.
 */
export function disableTurns (t: Teardown): void {
  const { measure } = TimeSlice.prototype
  TimeSlice.prototype.measure = () => {}
  t.teardown(() => { TimeSlice.prototype.measure = measure })
}

/** Until the test ends, one piece of work in `oneIn` uses up its connection's time slice. */
export function takeRandomTurns (t: Teardown, random: Random, oneIn = 4): void {
  const { measure } = TimeSlice.prototype
  TimeSlice.prototype.measure = function () {
    if (random(oneIn) !== 0) return
    const { now } = performance
    const isFaked = Object.hasOwn(performance, 'now')
    // The first piece of work in a turn never uses up the slice.
    for (const spentMs of [10, 20]) {
      performance.now = () => now.call(performance) + spentMs
      measure.call(this)
    }
    if (isFaked) performance.now = now
    else Reflect.deleteProperty(performance, 'now')
    this.start()
  }
  t.teardown(() => { TimeSlice.prototype.measure = measure })
}
