export const TOKEN_CHARACTER = /[!#$%&'*+\-.^_`|~0-9A-Za-z]/.source
/** Matches a token (RFC 9110 §5.6.2). */
export const TOKEN = `${TOKEN_CHARACTER}+`

const ONE_TOKEN = new RegExp(`^${TOKEN}$`)

/** Returns true if the string is an HTTP token, and so a valid subprotocol name. */
export function isToken (text: string): boolean { return ONE_TOKEN.test(text) }
