import type { FastifyRequest } from 'fastify'
import { isThenable } from '../foreign-value.ts'
import {
  DEFAULT_PORTS, OPAQUE, parseAllowedOrigin, parseUrl, type AllowedOrigin, type CheckOrigin
} from '../options/origins.ts'

/** Returns true if `checkOrigin` allows the Origin of this request. */
export function isOriginAllowed (
  check: CheckOrigin,
  origin: string | undefined,
  request: FastifyRequest
): boolean | Promise<boolean> {
  if (origin === undefined || check === false) return true
  if (typeof check === 'function') return callOriginCheck(check, origin, request)
  const url = parseUrl(origin)
  if (check === true) {
    return url !== undefined && url.hostname === parseUrl(`http://${request.hostname}`)?.hostname
  }
  return check.some(
    (entry) =>
      isSameOpaque(origin, entry) || (url !== undefined && matches(url, parseAllowedOrigin(entry)))
  )
}

/** Says why an origin was rejected. The result follows "`checkOrigin`" in the error message. */
export function explainRejection (check: CheckOrigin, { hostname }: FastifyRequest): string {
  if (typeof check === 'function') return 'did not return true for it'
  if (check !== true) return 'does not list it. Add the origin to that array to allow it'
  return `is true, and the host of this request is ${hostname.slice(0, 200)}. List the origin ` +
    'there, or let the proxy pass on the host'
}

function isSameOpaque (origin: string, entry: string): boolean {
  return OPAQUE.test(entry) && entry.toLowerCase() === origin.toLowerCase()
}

/**
 * Calls a `checkOrigin` function. Only `true` allows the request. What it throws goes to Fastify's
 * error handler. A falsy exception rejects the origin instead, because Fastify would treat it as
 * success.
 */
function callOriginCheck (
  check: Extract<CheckOrigin, (...args: never) => unknown>,
  origin: string,
  request: FastifyRequest
): boolean | Promise<boolean> {
  const handleError = (error: unknown): boolean => {
    if (error) throw error
    return false
  }
  try {
    const result = check(origin, request)
    return isThenable(result)
      ? Promise.resolve(result).then((allowed) => allowed === true, handleError)
      : result === true
  } catch (error) {
    return handleError(error)
  }
}

function matches (origin: URL, allowed: AllowedOrigin | undefined): boolean {
  if (allowed === undefined) return false
  // `URL` lowercases the host only for well-known schemes, so not in app://MyApp.
  const hostname = origin.hostname.toLowerCase()
  const port = origin.port === '' ? DEFAULT_PORTS[origin.protocol] : origin.port
  return (
    (allowed.protocol === undefined || allowed.protocol === origin.protocol) &&
    (allowed.port === undefined || allowed.port === port) &&
    (allowed.hostname === hostname ||
      (allowed.subdomains && hostname.endsWith(`.${allowed.hostname}`)))
  )
}
