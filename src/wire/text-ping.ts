/**
 * A text message that acts as a ping, because browsers cannot send ping frames. The server responds
 * with the same text. U+0080 is a control character that ISO 6429 leaves unassigned, so it does not
 * collide with application messages.
 */
export const TEXT_PING = '\x80'

// A client sees nothing of a message until all of it has arrived, and its pongs wait behind it. So
// a server announces a large message to a client that pings, by sending several pings just before
// it. Clients that do not know this convention ignore them, as they ignore any unprompted ping.

/** The pings with which an announcement starts. Up to this many can coincide by chance. */
export const ANNOUNCEMENT_PREFIX_PINGS = 2
/** Each further ping stands for this many bytes. A smaller message is not announced. */
export const BYTES_PER_ANNOUNCED_PING = 50_000
/** The length of the longest announcement, which stands for 30 MB or more. */
export const MAX_ANNOUNCEMENT_PINGS = ANNOUNCEMENT_PREFIX_PINGS + 600
