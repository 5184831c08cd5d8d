import type { RequestRef } from '../../../wire/reply.ts'
import { FST_WEBSOCK_TOO_MANY_JOINS } from '../../errors.ts'

/** What a client can end by its ref: a join, or a call of a procedure. */
export interface Cancellable {
  readonly ref: RequestRef
  readonly isJoin: boolean
  /** Ends it because the client has left, cancelled or replaced it. It then calls `Refs.delete`. */
  cancel (): void
}

/** The joins and calls of one connection that have not ended, by ref. */
export class Refs {
  /** An entry without a ref is its own key: nothing can replace or cancel it. */
  readonly #entries = new Map<string | Cancellable, Cancellable>()
  #joinCount = 0

  get all (): Cancellable[] { return [...this.#entries.values()] }

  find (ref: RequestRef): Cancellable | undefined {
    return ref === null ? undefined : this.#entries.get(String(ref))
  }

  /** Cancels an earlier entry with the same ref. Throws FST_WEBSOCK_TOO_MANY_JOINS. */
  add (entry: Cancellable, maxJoins: number): void {
    const key = keyOf(entry)
    this.#entries.get(key)?.cancel()
    if (entry.isJoin) {
      if (this.#joinCount >= maxJoins) {
        throw new FST_WEBSOCK_TOO_MANY_JOINS(maxJoins, 'joins (`maxSubscriptions`)')
      }
      this.#joinCount++
    }
    this.#entries.set(key, entry)
  }

  delete (entry: Cancellable): void {
    const key = keyOf(entry)
    if (this.#entries.get(key) !== entry) return
    this.#entries.delete(key)
    if (entry.isJoin) this.#joinCount--
  }
}

function keyOf (entry: Cancellable): string | Cancellable {
  return entry.ref === null ? entry : String(entry.ref)
}
