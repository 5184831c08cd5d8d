import type { closeCodes } from '../wire/close-codes.ts'
import type { ConnectionEnd } from './types.ts'

type CloseCodes = typeof closeCodes

// Copies, checked by their types. Importing `closeCodes` would bundle the whole table.
export const NORMAL: CloseCodes['normal'] = 1000
export const ABNORMAL: CloseCodes['abnormal'] = 1006
const INVALID_PAYLOAD: CloseCodes['invalidPayload'] = 1007
const POLICY_VIOLATION: CloseCodes['policyViolation'] = 1008
const MESSAGE_TOO_BIG: CloseCodes['messageTooBig'] = 1009
const INTERNAL_ERROR: CloseCodes['internalError'] = 1011
const SERVICE_RESTART: CloseCodes['serviceRestart'] = 1012
const TRY_AGAIN_LATER: CloseCodes['tryAgainLater'] = 1013
const FIRST_APPLICATION_CODE = 4000

/**
 * The default of `shouldReconnect`. A server tells clients to stay away with 1000, 1008 or a code
 * of the application. Two reasons are exceptions, because they describe a temporary condition.
 */
export function isRetryable ({ code, reason }: ConnectionEnd): boolean {
  if (code === NORMAL || code === POLICY_VIOLATION) {
    return reason === 'idle' || reason === 'rate limit'
  }
  return code < FIRST_APPLICATION_CODE
}

/** True for the close codes with which a server asks clients to wait before they reconnect. */
export function asksToWait (code: number): boolean {
  return code === SERVICE_RESTART || code === TRY_AGAIN_LATER
}

export function isRateLimit ({ reason }: ConnectionEnd): boolean {
  return reason === 'rate limit'
}

/** True when a single message may have caused the close, and would cause it again. */
export function suggestsBadMessage ({ code }: ConnectionEnd): boolean {
  return code === INVALID_PAYLOAD || code === MESSAGE_TOO_BIG || code === INTERNAL_ERROR
}

/**
 * True for a close that rejects a message permanently. 1011 is not one: a handler that has crashed
 * once may succeed the next time.
 */
export function rejectsMessage ({ code }: ConnectionEnd): boolean {
  return code === INVALID_PAYLOAD || code === MESSAGE_TOO_BIG
}

export function isCrash ({ code }: ConnectionEnd): boolean {
  return code === INTERNAL_ERROR
}

export function isMessageTooBig ({ code }: ConnectionEnd): boolean {
  return code === MESSAGE_TOO_BIG
}
