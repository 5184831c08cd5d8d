import { AsyncLocalStorage } from 'node:async_hooks'

interface Request { user?: unknown }

/** A symbol, so that nothing that a callback starts keeps the request alive. */
const checks = new AsyncLocalStorage<symbol>()
/** The ids of each request's renewals that have failed. */
const failedChecks = new WeakMap<Request, WeakSet<symbol>>()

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
  readonly #replaced: { request: Request, descriptor: PropertyDescriptor } | undefined
  readonly #accepted: unknown
  #user: unknown
  #wasAssignedOutside = false

  constructor (request: Request | undefined) {
    const descriptor = request && Object.getOwnPropertyDescriptor(request, 'user')
    if (request === undefined || descriptor === undefined || !isReplaceable(descriptor)) return
    this.#replaced = { request, descriptor }
    this.#accepted = this.#user = request.user
    Object.defineProperty(request, 'user', {
      get: () => this.#read(),
      set: (user: unknown) => this.#assign(user)
    })
  }

  /** Runs the code that may read the pending user. */
  showTo<Value> (check: () => Value): Value { return checks.run(this.#id, check) }

  /** Assigns the pending user, if there is one. Throws if the app's own setter does. */
  apply (): void {
    if (this.#replaced === undefined) return
    const { request, descriptor } = this.#replaced
    Object.defineProperty(request, 'user', descriptor)
    if (this.#user !== this.#accepted) request.user = this.#user
  }

  /** Drops the pending user, and any that the callback assigns later. */
  discard (): void {
    if (this.#replaced === undefined) return
    const { request, descriptor } = this.#replaced
    Object.defineProperty(request, 'user', descriptor)
    failedChecks.getOrInsertComputed(request, ignoreFailedChecks).add(this.#id)
  }

  #read (): unknown {
    if (checks.getStore() === this.#id) return this.#user
    this.mayHaveMisled ||= this.#wasAssignedOutside
    return this.#accepted
  }

  /** Holds it back in any context, because a verifier with callbacks can lose its own. */
  #assign (user: unknown): void {
    if (this.#replaced === undefined || isInFailedCheck(this.#replaced.request)) return
    this.#user = user
    this.#wasAssignedOutside ||= checks.getStore() !== this.#id
  }
}

function isReplaceable ({ configurable, writable, set }: PropertyDescriptor): boolean {
  return configurable === true && (writable === true || set !== undefined)
}

/**
 * Makes `request.user` ignore the checks in the returned set. A callback can fail before its
 * `jwtVerify` has finished, as in a `Promise.all`.
 */
function ignoreFailedChecks (request: Request): WeakSet<symbol> {
  const { get, set, value } = Object.getOwnPropertyDescriptor(request, 'user') ?? {}
  let user: unknown = value
  const assign = set ?? ((given: unknown): void => { user = given })
  Object.defineProperty(request, 'user', {
    get: get ?? (() => user),
    set: (given: unknown) => { if (!isInFailedCheck(request)) assign.call(request, given) }
  })
  return new WeakSet()
}

function isInFailedCheck (request: Request): boolean {
  const id = checks.getStore()
  return id !== undefined && failedChecks.get(request)?.has(id) === true
}
