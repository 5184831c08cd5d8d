/**
 * A text message that acts as a ping, because browsers cannot send ping frames. The server responds
 * with the same text. U+0080 is a control character that ISO 6429 leaves unassigned, so it does not
 * collide with application messages.
 */
export const TEXT_PING = '\x80'
