import type { Awaitable } from './result.ts'

/** Who is logged in and until when, named as in a JWT (RFC 7519 §4.1). */
export interface Claims {
  /** The id of the user: a string or an integer. */
  readonly sub: string | number
  /** When the login expires, as a Unix time in seconds, or `Infinity`. */
  readonly exp: number
}

/** The callback of `ws.authenticate`. `token` is empty if the client has sent none. */
export type Verify<C> = (token: string) => Awaitable<C | null | undefined>

/** The callback of `ws.reauthenticate`, whose token comes from a message. */
export type Reverify<C> = () => Awaitable<C | null | undefined>
