/**
 * WebSocket close codes by name (RFC 6455 §7.4.1 and the IANA registry).
 *
 * @example
 * ws.close(closeCodes.policyViolation, 'not a member of this room')
 */
export const closeCodes = {
  /** The connection has served its purpose. */
  normal: 1000,
  /** The endpoint is going away, such as a browser that leaves the page. */
  goingAway: 1001,
  /** The peer violated the WebSocket protocol. */
  protocolError: 1002,
  /** The endpoint does not accept this type of data. */
  unsupportedData: 1003,
  /** The peer's close frame had no code. Only reported locally; it cannot be sent. */
  noCode: 1005,
  /** The connection was lost without a close frame. Only reported locally; it cannot be sent. */
  abnormal: 1006,
  /** A message could not be decoded, such as text that is not valid UTF-8. */
  invalidPayload: 1007,
  /** A message violated the endpoint's rules, such as a schema or a rate limit. */
  policyViolation: 1008,
  /** A message exceeded the size limit. */
  messageTooBig: 1009,
  /** The server hit an unexpected error. */
  internalError: 1011,
  /** The server is restarting. The client should reconnect. */
  serviceRestart: 1012,
  /** The server is overloaded, or the client is too slow. The client should reconnect later. */
  tryAgainLater: 1013
} as const

/**
 * The maximum length of a close reason: the 125-byte payload of a control frame (RFC 6455 §5.5)
 * minus two bytes for the code.
 */
export const MAX_REASON_BYTES = 123

/** Returns true if a close frame may carry this code: 1000–1003, 1007–1014 or 3000–4999. */
export function isSendableCode (code: number): boolean {
  return (
    Number.isInteger(code) &&
    ((code >= 1000 && code <= 1003) ||
      (code >= 1007 && code <= 1014) ||
      (code >= 3000 && code <= 4999))
  )
}
