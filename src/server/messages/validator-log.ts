import { messageOf } from '../foreign-value.ts'
import type { Log } from '../logging/log.ts'
import { ThrottledLogger } from '../logging/throttled-logger.ts'
import { Mismatch, type Check } from '../schemas/check.ts'

const MINUTE_MS = 60_000
const MAX_KEY_LENGTH = 200

/**
 * Adds logging to a check, for exceptions inside its validator. The client is only told that its
 * message is invalid, although the fault is usually in the schema, such as an async refinement.
 *
 * A client can repeat such a message at will, so each cause is logged at most once a minute.
 */
export function logExceptions (
  check: Check, log: Log, fields: { readonly route: string, readonly schema: string }
): Check {
  const logger = new ThrottledLogger(log, fields)
  let forgetAt = 0
  const logException = (err: unknown): void => {
    const now = performance.now()
    if (now >= forgetAt) {
      logger.forgetWarnings()
      forgetAt = now + MINUTE_MS
    }
    const key = messageOf(err).slice(0, MAX_KEY_LENGTH)
    logger.warnOnce({ err }, 'the validator of a websocket schema threw', key, 'error')
  }
  return (message) => {
    const result = check(message)
    if (result instanceof Mismatch && result.hasThrown) logException(result.cause)
    return result
  }
}
