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
  readonly #accepted: PropertyDescriptor | undefined
  #user: unknown
  #wasAssignedOutside = false

  constructor (request: object | undefined) {
    const accepted = request && Object.getOwnPropertyDescriptor(request, 'user')
    if (accepted?.writable !== true || accepted.configurable !== true) return
    this.#request = request
    this.#accepted = accepted
    this.#user = accepted.value
    Object.defineProperty(request, 'user', {
      get: () => this.#read(),
      set: (user: unknown) => this.#assign(user)
    })
  }

  /** Runs the code that may read the pending user. */
  showTo<Value> (check: () => Value): Value { return checks.run(this.#id, check) }

  /** Makes `request.user` an ordinary property again. */
  settle (isAccepted: boolean): void {
    if (this.#request === undefined) return
    const value: unknown = isAccepted ? this.#user : this.#accepted?.value
    Object.defineProperty(this.#request, 'user', { ...this.#accepted, value })
  }

  #read (): unknown {
    if (checks.getStore() === this.#id) return this.#user
    this.mayHaveMisled ||= this.#wasAssignedOutside
    return this.#accepted?.value
  }

  /** Holds it back in any context, because a verifier with callbacks can lose its own. */
  #assign (user: unknown): void {
    this.#user = user
    this.#wasAssignedOutside ||= checks.getStore() !== this.#id
  }
}
