import type { closeCodes } from './close-codes.ts'

// Copies, checked by their types. Importing `closeCodes` would bundle the whole table.
const NORMAL: typeof closeCodes.normal = 1000
const POLICY_VIOLATION: typeof closeCodes.policyViolation = 1008
const FIRST_APPLICATION_CODE = 4000

/**
 * The default of the client's `shouldReconnect`. A server tells clients to stay away with 1000,
 * 1008 or a code of the application. Three reasons are exceptions, because the next connection can
 * succeed.
 */
export function isRetryable ({ code, reason }: { code: number, reason: string }): boolean {
  if (code === NORMAL || code === POLICY_VIOLATION) {
    return reason === 'idle' || reason === 'rate limit' || reason === 'message does not match'
  }
  return code < FIRST_APPLICATION_CODE
}
