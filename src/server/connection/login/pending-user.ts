import { AsyncLocalStorage } from 'node:async_hooks'

/** A symbol, so that nothing that a callback starts keeps the request alive. */
const checks = new AsyncLocalStorage<symbol>()

/**
 * Holds back what a renewal's callback assigns to `request.user`, as `request.jwtVerify` does for
 * any valid token. Only that callback reads it, because other callbacks run before the verdict.
 */
export class PendingUser {
  /**
   * Whether the user was assigned, and later read, outside the callback's context. That may have
   * been the callback, whose claims would then name the old user for another user's token.
   */
  mayHaveMisled = false
  readonly #id = Symbol('renewal')
  readonly #request: object | undefined
  #accepted: unknown
  #user: unknown
  #wasAssignedOutside = false

  constructor (request: { user?: unknown } | undefined) {
    if (request === undefined || !isReplaceable(request)) return
    this.#request = request
    this.#accepted = this.#user = request.user
    Object.defineProperty(request, 'user', {
      get: () => this.#read(),
      set: (user: unknown) => this.#assign(user)
    })
  }

  /** Runs the code that may read the pending user. */
  showTo<Value> (check: () => Value): Value { return checks.run(this.#id, check) }

  /** Applies or discards the pending user. */
  settle (isAccepted: boolean): void {
    if (this.#request === undefined) return
    if (isAccepted) {
      Object.defineProperty(this.#request, 'user', { value: this.#user, writable: true })
      return
    }
    // The callback can fail before its `jwtVerify` has finished, as in a `Promise.all`.
    Object.defineProperty(this.#request, 'user', {
      get: () => this.#accepted,
      set: (user: unknown) => { if (checks.getStore() !== this.#id) this.#accepted = user }
    })
  }

  #read (): unknown {
    if (checks.getStore() === this.#id) return this.#user
    this.mayHaveMisled ||= this.#wasAssignedOutside
    return this.#accepted
  }

  /** Holds it back in any context, because a verifier with callbacks can lose its own. */
  #assign (user: unknown): void {
    this.#user = user
    this.#wasAssignedOutside ||= checks.getStore() !== this.#id
  }
}

/** True if `user` is an assigned value, or the accessor that a failed renewal has left. */
function isReplaceable (request: object): boolean {
  const { configurable, writable, set } = Object.getOwnPropertyDescriptor(request, 'user') ?? {}
  return configurable === true && (writable === true || set !== undefined)
}
