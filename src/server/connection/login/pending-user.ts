import { AsyncLocalStorage } from 'node:async_hooks'

/** A symbol, so that nothing that a callback starts keeps the request alive. */
const checks = new AsyncLocalStorage<symbol>()

/**
 * Holds back what a renewal's callback assigns to `request.user`, as `request.jwtVerify` does for
 * any valid token. Only that callback reads it, because other callbacks run before the verdict.
 */
export class PendingUser {
  readonly #id = Symbol('renewal')
  readonly #request: object | undefined
  readonly #accepted: PropertyDescriptor | undefined
  #user: unknown

  constructor (request: object | undefined) {
    const accepted = request && Object.getOwnPropertyDescriptor(request, 'user')
    if (accepted?.writable !== true || accepted.configurable !== true) return
    this.#request = request
    this.#accepted = accepted
    this.#user = accepted.value
    Object.defineProperty(request, 'user', {
      get: (): unknown => checks.getStore() === this.#id ? this.#user : accepted.value,
      // In any context, because a verifier with callbacks can lose its own.
      set: (user: unknown) => { this.#user = user }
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
}
