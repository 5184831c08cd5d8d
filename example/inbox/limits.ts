/** The most characters in a reply. The server enforces it, and the page explains it. */
export const MAX_REPLY_LENGTH = 2000
