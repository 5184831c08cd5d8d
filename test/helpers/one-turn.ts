import { TimeSlice } from '../../src/server/transport/time-slice.ts'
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
