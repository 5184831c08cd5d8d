import { RENEWAL } from '../wire/auth.ts'
import { HANDOVER_PARAMETER, MAY_NOT_RESEND, PAUSED, type Receipt } from '../wire/receipts.ts'

/** The `auth` option of `connect` and `drive`. */
export interface TestAuth {
  /** The id of the user, which must equal the `sub` of the claims. */
  readonly user: string | number
  /** The token of the handshake. A cookie needs none. Default: the result of `getToken`. */
  readonly token?: string
  /**
   * Returns a new token for each renewal of a route with `renewForMs`, or null to let the login
   * expire. With it, the client asks for receipts, as the real one does.
   */
  readonly getToken?: () => string | null | Promise<string | null>
}

export interface LoginOwner {
  /** Sends a text frame that the transcript omits, unless the connection is closing. */
  send (text: string): void
  /** Adds a line to the transcript. */
  note (line: string): void
}

/** The part of the receipts that a test client needs to renew its login. */
export class TestLogin {
  /** Whether `getToken` is running. */
  isBusy = false
  readonly #getToken: NonNullable<TestAuth['getToken']>
  /** What each receipt starts with. The first one completes it. */
  #prefix = `${HANDOVER_PARAMETER}=`

  constructor (getToken: NonNullable<TestAuth['getToken']>) {
    this.#getToken = getToken
  }

  /** Adds the query parameter that asks for receipts. */
  extendPath (path: string): string {
    return `${path}${path.includes('?') ? '&' : '?'}${HANDOVER_PARAMETER}=${MAY_NOT_RESEND}`
  }

  /** Returns true if a text frame is a receipt, and then responds if it must. */
  takeReceipt (text: string, owner: LoginOwner): boolean {
    if (!text.startsWith(this.#prefix)) return false
    this.#prefix = text.slice(0, text.indexOf('{'))
    const { pause, renew } = JSON.parse(text.slice(this.#prefix.length)) as Receipt
    if (pause === true) owner.send(this.#prefix + PAUSED)
    if (renew !== undefined) void this.#renew(owner)
    return true
  }

  async #renew (owner: LoginOwner): Promise<void> {
    this.isBusy = true
    owner.note('← a request for a token')
    try {
      const token = await this.#getToken()
      owner.note(token === null ? 'getToken has returned null' : '→ a token')
      if (token !== null) owner.send(this.#prefix + RENEWAL + token)
    } catch (error) {
      owner.note(`getToken has failed: ${String(error)}`)
    } finally {
      this.isBusy = false
    }
  }
}
