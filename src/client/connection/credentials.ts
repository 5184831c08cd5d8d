import { encodeLogin, LOGIN_EXPIRED, LOGIN_REJECTED, UNAUTHORIZED } from '../../wire/auth.ts'
import type { AuthOptions, ConnectionEnd } from '../types.ts'

export const LOGGED_OUT: ConnectionEnd = { code: UNAUTHORIZED, reason: 'logged out' }

/** Implements the `auth` option. See `wire/auth.ts`. */
export class Credentials {
  /** Copied, so that no later login can take over the queue. */
  readonly #user: string
  readonly #getToken: AuthOptions['getToken']
  #needsRefresh = false
  /** Whether the latest token may have come from a cache. */
  #mayBeStale = false

  constructor (auth: AuthOptions) {
    const { user } = auth
    if (typeof user !== 'string' && !Number.isSafeInteger(user)) {
      throw new TypeError('auth.user must be the id of the user')
    }
    this.#user = String(user)
    this.#getToken = auth.getToken?.bind(auth)
  }

  /** Resolves with the subprotocols for an attempt, or with null if nobody is logged in. */
  async offer (signal: AbortSignal): Promise<string[] | null> {
    if (this.#user === '') return null
    const getToken = this.#getToken
    if (getToken === undefined) return encodeLogin(this.#user)
    const refresh = this.#needsRefresh
    const token = await getToken({ signal, refresh })
    if (signal.aborted || token === null || token === undefined) return null
    if (typeof token !== 'string') throw new TypeError('getToken must return a string or null')
    this.#mayBeStale = !refresh
    this.#needsRefresh = false
    return encodeLogin(this.#user, token)
  }

  /** Must see each end. Returns true if the server has rejected a token that may be only stale. */
  mayRefresh ({ reason, httpStatus }: ConnectionEnd): boolean {
    const isRejected = reason === LOGIN_REJECTED
    this.#needsRefresh ||= isRejected || reason === LOGIN_EXPIRED || httpStatus === 401
    return isRejected && this.#mayBeStale
  }
}
