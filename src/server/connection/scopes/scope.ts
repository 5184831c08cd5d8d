/** One subscription, cursor, presence entry or listener, as the scope that holds it sees it. */
export interface Held {
  /** Gives it up. It ends unless another scope holds it too. */
  release (): void
}

/**
 * An owner of subscriptions, cursors, presence entries and listeners: a connection, or a call of a
 * procedure. What it holds lasts until it ends.
 */
export class Scope {
  /** Most scopes hold at most one thing, and a set would take 200 bytes for it. */
  #holdings: Held | Set<Held> | undefined
  #hasEnded = false

  /** Whether it outlives its reply, until the client leaves. */
  get isJoin (): boolean { return false }
  /** An ended scope holds nothing, and additions to it do nothing. */
  get hasEnded (): boolean { return this.#hasEnded }
  get isEmpty (): boolean { return this.#holdings === undefined }

  get holdings (): Iterable<Held> {
    const holdings = this.#holdings
    if (holdings === undefined) return []
    return holdings instanceof Set ? holdings : [holdings]
  }

  /** Adds something that `end` releases. Its `release` must call `forget`. */
  remember (held: Held): void {
    const holdings = this.#holdings
    if (holdings instanceof Set) holdings.add(held)
    else this.#holdings = holdings === undefined ? held : new Set([holdings, held])
  }

  forget (held: Held): void {
    const holdings = this.#holdings
    if (holdings instanceof Set) holdings.delete(held)
    const isEmpty = holdings instanceof Set ? holdings.size === 0 : holdings === held
    if (isEmpty) this.#holdings = undefined
  }

  /**
   * Called when the server has taken one of its topics away. That ends a join or a stream, and
   * leaves other scopes as they are.
   */
  revoke (_reason: unknown): void {}

  /** Called each second for each of its topics while its node has no broker. A join reports it. */
  markStale (_topic: string): void {}

  /** Called for `endJoins`. It ends a join cleanly. */
  finish (): void {}

  releaseAll (): void {
    if (this.isEmpty) return
    for (const held of this.holdings) held.release()
  }

  end (): void {
    this.#hasEnded = true
    this.releaseAll()
  }
}
