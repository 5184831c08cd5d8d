import { brokerCases } from './broker-cases.ts'
import type { EngineCase, EngineHarness } from './case.ts'
import { deliveryCases } from './delivery-cases.ts'
import { logCases } from './log-cases.ts'
import { logResetCases } from './log-reset-cases.ts'
import { logRetentionCases } from './log-retention-cases.ts'
import { nodeCases } from './node-cases.ts'
import { pauseCases } from './pause-cases.ts'
import { stopCases } from './stop-cases.ts'
import { subscriptionCases } from './subscription-cases.ts'

/**
 * The conformance suite for engines (pub/sub adapters), for any test framework. Run the cases one
 * at a time.
 *
 * @example
 * const harness: EngineHarness = { createEngine: () => myEngine(brokerUrl) }
 *
 * for (const engineCase of engineConformance) {
 *   const skip = skipReason(engineCase, harness)
 *   test(engineCase.name, { skip }, () => engineCase.run(harness))
 * }
 */
export const engineConformance: readonly EngineCase[] = [
  ...deliveryCases,
  ...subscriptionCases,
  ...brokerCases,
  ...pauseCases,
  ...stopCases,
  ...nodeCases,
  ...logCases,
  ...logRetentionCases,
  ...logResetCases
]

/** Returns why a case cannot run on this harness, or false if it can. */
export function skipReason (
  { needs = [] }: Pick<EngineCase, 'needs'>,
  harness: EngineHarness
): string | false {
  const missing = needs.filter((name) => harness[name] === undefined)
  return missing.length > 0 && `the harness has no ${missing.join(', no ')}`
}
