import { ClientError } from '../client-error.ts'
import type { CachedQuery } from './query-cache.ts'

/** The 4xx values of `statusCode`, the field of a `ReplyError`, that are worth a retry. */
const TEMPORARY_STATUS_CODES: readonly number[] = [429]
/** The same for other APIs. Their 401 ends when the application has renewed its token. */
const TEMPORARY_HTTP_STATUSES: readonly number[] = [401, 408, 429]

/**
 * True if the last fetch has failed, and an outage may be the cause. That includes any status of
 * another API, because a proxy can answer with 403 or 404 while that API is down.
 */
export function hasTemporaryError ({ state: { status, error } }: CachedQuery): boolean {
  return status === 'error' && !isFinal(error?.statusCode ?? NaN, TEMPORARY_STATUS_CODES)
}

/** True if the query's error is a final answer, which is not retried with backoff. */
export function isRejected ({ state: { error } }: CachedQuery): boolean {
  const statusCode = error?.statusCode
  if (statusCode !== undefined && statusCode !== null) {
    return isFinal(statusCode, TEMPORARY_STATUS_CODES)
  }
  // `status` may be a name such as 'NOT_FOUND', with the number in the response.
  const status = toNumber(error?.status) || toNumber(error?.response?.status)
  return isFinal(status, TEMPORARY_HTTP_STATUSES)
}

/** True if the server closes the connection for this query, as it does for a large input. */
export function closesConnection ({ state: { error } }: CachedQuery): boolean {
  return error instanceof ClientError && error.code === 'invalid'
}

function toNumber (value: unknown): number {
  return typeof value === 'number' || typeof value === 'string' ? Number(value) : NaN
}

function isFinal (status: number, temporary: readonly number[]): boolean {
  return status >= 400 && status < 500 && !temporary.includes(status)
}
