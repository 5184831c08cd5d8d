import type { CachedQuery } from './query-cache.ts'

/** The 4xx values of `statusCode`, the field of a `ReplyError`, that are worth a retry. */
const TEMPORARY_STATUS_CODES: readonly number[] = [429]
/** The same for other APIs. Their 401 ends when the application has renewed its token. */
const TEMPORARY_HTTP_STATUSES: readonly number[] = [401, 408, 429]

/** True if the last fetch has failed, and another one may succeed without any change. */
export function hasTemporaryError (query: CachedQuery): boolean {
  return query.state.status === 'error' && !isRejected(query)
}

/** True if the query's error is a final answer, which only the next change can replace. */
export function isRejected ({ state: { error } }: CachedQuery): boolean {
  const statusCode = error?.statusCode
  if (statusCode !== undefined && statusCode !== null) {
    return isFinal(statusCode, TEMPORARY_STATUS_CODES)
  }
  // `status` may be a name such as 'NOT_FOUND', with the number in the response.
  const status = toNumber(error?.status) || toNumber(error?.response?.status)
  return isFinal(status, TEMPORARY_HTTP_STATUSES)
}

function toNumber (value: unknown): number {
  return typeof value === 'number' || typeof value === 'string' ? Number(value) : NaN
}

function isFinal (status: number, temporary: readonly number[]): boolean {
  return status >= 400 && status < 500 && !temporary.includes(status)
}
