import type { FastifyInstance } from 'fastify'
import { FST_WEBSOCK_UNEXPECTED } from '../server/errors.ts'
import { findInternals } from '../server/plugin/plugin.ts'
import { STEP_MS } from '../server/pubsub/losses/round.ts'
import { after, turn } from './real-time.ts'

/**
 * Makes the app react as if another node had crashed: `handleGap` runs, and the joins with
 * `reloadAfterCrash` end with 503. It needs no engine, and skips the silence of 15 s and the
 * pacing. With `remoteGaps: false`, it does nothing.
 *
 * Resolves when the reloads have been triggered. Wait for their results on the client.
 *
 * @example
 * await saveScore(3) // The crashed node has stored this, and has not broadcast it.
 * await simulateRemoteCrash(app)
 * assert.deepEqual(await client.next(), { score: 3 })
 */
export async function simulateRemoteCrash (app: Pick<FastifyInstance, 'server'>): Promise<void> {
  const internals = findInternals(app)
  if (internals === undefined) {
    throw new FST_WEBSOCK_UNEXPECTED('an app without fastify-websock: register it first')
  }
  const { suspicions } = internals.topics.losses
  if (suspicions === undefined) return
  suspicions.report('simulated')
  const planning = suspicions.planRound(performance.now())
  let slice = planning.next()
  while (slice.done !== true) slice = planning.next()
  const round = slice.value
  while (!round.isOver) {
    if (round.step()) await turn()
    else await new Promise<void>((resolve) => after(STEP_MS, resolve))
  }
}
