// The conformance case of a frozen broker has a time limit, which a stalled process would exceed.
import { mock } from 'node:test'
import {
  engineConformance, type EngineCase, type EngineHarness
} from '../../src/testing/engines/index.ts'
import { replace } from '../helpers/client/simulation.ts'
import type { Teardown } from '../helpers/server.ts'
import { turns } from '../helpers/until.ts'

/** The documented time limit for detecting an unresponsive broker. */
const DETECTION_MS = 10_000
const STEP_MS = 100

const isTimed = ({ name }: EngineCase): boolean => name.includes('calls down within 10 s')

export const TIMED_CASES = engineConformance.filter(isTimed)
export const UNTIMED_CASES = engineConformance.filter((each) => !isTimed(each))

/**
 * Fakes `performance.now` and `setInterval`, which drives the engines' probes, until the test ends.
 * No other test may run meanwhile. Time passes only while the broker is frozen: 10 s each time.
 * `setTimeout` stays real, because the brokers' clients need it to reconnect.
 */
export function withFakeClock (t: Teardown, harness: EngineHarness): EngineHarness {
  let now = Math.ceil(performance.now())
  replace(t, performance, 'now', () => now)
  mock.timers.enable({ apis: ['setInterval'] })
  t.teardown(() => mock.timers.reset())

  async function passTimeLimit (): Promise<void> {
    for (let passedMs = 0; passedMs < DETECTION_MS; passedMs += STEP_MS) {
      await turns()
      now += STEP_MS
      mock.timers.tick(STEP_MS)
    }
  }

  let passing: Promise<void> | undefined
  return {
    ...harness,
    async freezeBroker () {
      await harness.freezeBroker?.()
      passing = passTimeLimit()
    },
    async thawBroker () {
      await passing
      await harness.thawBroker?.()
    }
  }
}
