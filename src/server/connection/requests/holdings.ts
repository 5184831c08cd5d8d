import { getOrAdd } from '../../maps.ts'
import type { Scope } from './scope.ts'

const NO_HOLDERS: ReadonlyMap<Scope, never> = new Map<Scope, never>()

/**
 * Records which scopes hold which resources of one kind, such as subscriptions by topic. It is
 * indexed in both directions, because a client can have thousands of joins.
 */
export class Holdings<Value> {
  readonly #byKey = new Map<string, Map<Scope, Value>>()
  readonly #byScope = new Map<Scope, Set<string>>()

  /** The number of keys that are held. */
  get size (): number { return this.#byKey.size }

  get scopes (): Iterable<Scope> { return this.#byScope.keys() }

  holdersOf (key: string): ReadonlyMap<Scope, Value> {
    return this.#byKey.get(key) ?? NO_HOLDERS
  }

  holdsAny (scope: Scope): boolean {
    return this.#byScope.has(scope)
  }

  keysOf (scope: Scope): Iterable<string> {
    return this.#byScope.get(scope) ?? []
  }

  set (scope: Scope, key: string, value: Value): void {
    getOrAdd(this.#byKey, key, () => new Map<Scope, Value>()).set(scope, value)
    getOrAdd(this.#byScope, scope, () => new Set<string>()).add(key)
  }

  delete (scope: Scope, key: string): void {
    const holders = this.#byKey.get(key)
    const keys = this.#byScope.get(scope)
    holders?.delete(scope)
    keys?.delete(key)
    if (holders?.size === 0) this.#byKey.delete(key)
    if (keys?.size === 0) this.#byScope.delete(scope)
  }

  /** Removes and returns everything that a scope holds. */
  takeFrom (scope: Scope): Array<[key: string, value: Value]> {
    const taken: Array<[string, Value]> = []
    for (const key of [...this.keysOf(scope)]) {
      taken.push([key, this.holdersOf(key).get(scope) as Value])
      this.delete(scope, key)
    }
    return taken
  }

  /** Removes a key from every scope, and returns those scopes. */
  takeKey (key: string): Scope[] {
    const scopes = [...this.holdersOf(key).keys()]
    for (const scope of scopes) this.delete(scope, key)
    return scopes
  }
}
