/** The errors of @fastify/jwt and fast-jwt that no other token would cure. */
const FASTIFY_FAILURE =
  /^(FAST_JWT_(KEY_FETCHING_ERROR|MISSING_KEY|INVALID_OPTION)|FST_JWT_BAD_COOKIE_REQUEST)$/
/** @fastify/jwt passes on most errors of fast-jwt without a status. */
const FASTIFY_ERROR = /^(FST|FAST)_JWT_/
/** The other errors of jose concern the keys, such as a timeout of their server. */
const JOSE_REJECTION = /^ERR_(JW[TSE]_|JOSE_(ALG_NOT_ALLOWED|NOT_SUPPORTED)|JWKS_NO_MATCHING_KEY)/
/** jsonwebtoken has no codes, and reports a missing key with the class of an invalid token. */
const JSONWEBTOKEN_FAILURE = /secret or public key/

/**
 * Tells what an error of the callback of `ws.authenticate` says: that the credential is `wrong`,
 * that its `nbf` is still ahead, or that the check itself has failed.
 */
export function classifyError (error: unknown): 'wrong' | 'early' | 'failure' {
  const { claim, code, message, name, reason, statusCode } =
    Object(error) as Record<string, unknown>
  const isEarly = code === 'FAST_JWT_INACTIVE' || name === 'NotBeforeError' ||
    (code === 'ERR_JWT_CLAIM_VALIDATION_FAILED' && claim === 'nbf' && reason === 'check_failed')
  if (isEarly) return 'early'
  if (matches(FASTIFY_FAILURE, code)) return 'failure'
  const isWrong = statusCode === 401 || statusCode === 403 ||
    matches(FASTIFY_ERROR, code) || matches(JOSE_REJECTION, code) || name === 'TokenExpiredError' ||
    (name === 'JsonWebTokenError' && !matches(JSONWEBTOKEN_FAILURE, message))
  return isWrong ? 'wrong' : 'failure'
}

function matches (pattern: RegExp, value: unknown): boolean {
  return typeof value === 'string' && pattern.test(value)
}
