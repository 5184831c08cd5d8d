import { LeanMap } from '../../maps.ts'
import type { Held, Scope } from './scope.ts'

/** The fact that one scope holds one key. The holdings of a key form a list, newest first. */
export class Holding<Value> implements Held {
  readonly table: Holdings<Value>
  readonly key: string
  readonly scope: Scope
  readonly value: Value
  older: Holding<Value> | undefined
  newer: Holding<Value> | undefined

  constructor (table: Holdings<Value>, key: string, scope: Scope, value: Value) {
    this.table = table
    this.key = key
    this.scope = scope
    this.value = value
  }

  release (): void { this.table.release(this) }
}

/**
 * Records which scopes hold which resources of one kind, such as subscriptions by topic. A subclass
 * acquires the resources, and ends them in `onReleased`.
 *
 * A client can have thousands of joins, even of one key. So adding and removing take constant time,
 * and need no collection per key.
 */
export abstract class Holdings<Value> {
  readonly #newest = new LeanMap<string, Holding<Value>>()

  /** The number of keys that are held. */
  get size (): number { return this.#newest.size }
  get keys (): string[] { return this.#newest.keys() }

  has (key: string): boolean { return this.#newest.has(key) }

  /** Yields the holdings of a key, newest first. The loop may remove the one that it is given. */
  * of (key: string): Generator<Holding<Value>, void> {
    for (let holding = this.#newest.get(key); holding !== undefined;) {
      const { older } = holding
      yield holding
      holding = older
    }
  }

  /** Returns the scopes that hold a key, oldest first. */
  holdersOf (key: string): Scope[] {
    return Array.from(this.of(key), ({ scope }) => scope).reverse()
  }

  /** Returns what a scope holds in this table. */
  heldBy (scope: Scope): Array<Holding<Value>> {
    const own: Array<Holding<Value>> = []
    for (const held of scope.holdings) if (this.#contains(held)) own.push(held)
    return own
  }

  /** Searches from both sides at once, because either the key or the scope can have thousands. */
  find (scope: Scope, key: string): Holding<Value> | undefined {
    let ofKey = this.#newest.get(key)
    if (ofKey === undefined) return undefined
    for (const ofScope of scope.holdings) {
      if (ofKey === undefined || ofKey.scope === scope) return ofKey
      if (this.#contains(ofScope) && ofScope.key === key) return ofScope
      ofKey = ofKey.older
    }
    return undefined
  }

  release (holding: Holding<Value>): void {
    this.remove(holding)
    this.onReleased(holding)
  }

  /** Called when a holding has been released. Others of its key may remain. */
  protected abstract onReleased (holding: Holding<Value>): void

  protected add (scope: Scope, key: string, value: Value): void {
    const older = this.#newest.get(key)
    // The holdings of a key share one string.
    const holding = new Holding(this, older?.key ?? key, scope, value)
    holding.older = older
    if (older !== undefined) older.newer = holding
    this.#newest.set(key, holding)
    scope.remember(holding)
  }

  /** Removes a holding without calling `onReleased`. */
  protected remove (holding: Holding<Value>): void {
    const { key, older, newer } = holding
    if (older !== undefined) older.newer = newer
    if (newer !== undefined) newer.older = older
    else if (older !== undefined) this.#newest.set(key, older)
    else this.#newest.delete(key)
    holding.scope.forget(holding)
  }

  protected removeKey (key: string): void {
    for (const holding of this.of(key)) this.remove(holding)
  }

  #contains (held: Held): held is Holding<Value> {
    return held instanceof Holding && held.table === this
  }
}
