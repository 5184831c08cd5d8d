/** The fields of the `websocket closed` log entry, in order. */
export const CONNECTION_LOG_FIELDS = [
  'websocket',
  'route',
  'durationMs',
  'messagesReceived',
  'messagesSent',
  'bytesReceived',
  'bytesSent',
  'type',
  'code',
  'reason',
  'error',
  'problem',
  'transport',
  'messagesUnhandled',
  'closeUnconfirmed'
] as const

/** A field name for the `connectionLogFields` option. */
export type ConnectionLogField = (typeof CONNECTION_LOG_FIELDS)[number]
