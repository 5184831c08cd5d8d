import { FST_WEBSOCK_UNSUBSCRIBED } from '../../errors.ts'
import type { TopicMember } from '../ports.ts'
import { Cursors } from './cursors.ts'
import { PresenceEntries, type PresenceEntriesOwner } from './presence-entries.ts'
import { Refs } from './refs.ts'
import { Scope } from './scope.ts'
import {
  RouteSubscriptions, type SubscriptionCount, type SubscriptionsOwner
} from './subscriptions.ts'

export type ScopesOwner = PresenceEntriesOwner & SubscriptionsOwner & TopicMember

/**
 * The scopes of one connection, and the tables of what they hold. Each table is created on first
 * use. The README of this folder has the rules and an example.
 */
export class Scopes implements SubscriptionCount {
  /** Owns what was added to `ws` outside of requests, and what successful requests have added. */
  readonly own = new Scope()
  /** The owner of what is added to `ws` now: the running request or join, or else `own`. */
  current = this.own
  subscriptionCount = 0
  readonly #connection: ScopesOwner
  #refs: Refs | undefined
  #subscriptions: RouteSubscriptions | undefined
  #cursors: Cursors | undefined
  #entries: PresenceEntries | undefined

  constructor (connection: ScopesOwner) {
    this.#connection = connection
  }

  get refs (): Refs { return (this.#refs ??= new Refs()) }
  get cursors (): Cursors { return (this.#cursors ??= new Cursors(this.#connection, this.own)) }
  get entries (): PresenceEntries {
    return (this.#entries ??= new PresenceEntries(this.#connection, this.own))
  }

  get subscriptions (): RouteSubscriptions {
    this.#subscriptions ??= new RouteSubscriptions(this.#connection, this.#connection, this)
    return this.#subscriptions
  }

  /** Returns the `$topic` of the kept topic that a join follows, if any. */
  cursorTagOf (join: Scope): string | undefined { return this.#cursors?.tagOf(join) }

  // ── Only for replies/: committing and rolling back a request

  /** Stops attributing to a scope, because its callback has returned without failing. */
  detach (scope: Scope): void {
    if (this.current !== scope) return
    this.current = this.own
    if (!scope.isJoin && !scope.isEmpty) this.#cursors?.takeOver(scope)
  }

  /** Ends a successful request. What it added passes to the connection; a join keeps its own. */
  commit (scope: Scope): void {
    this.detach(scope)
    if (scope.isJoin || scope.isEmpty) return
    for (const held of scope.holdings) held.passTo?.(this.own)
  }

  /**
   * Ends a failed request or join, and removes whatever no other scope holds. Returns true if that
   * has ended a subscription or a cursor.
   */
  rollBack (scope: Scope): boolean {
    if (this.current === scope) this.current = this.own
    const countBefore = this.subscriptionCount
    const hasCursor = this.#cursors !== undefined && this.#cursors.heldBy(scope).length > 0
    scope.end()
    return hasCursor || this.subscriptionCount < countBefore
  }

  // ── for `ws`

  /** Ends the connection's subscription to a topic, and revokes the joins that hold it. */
  unsubscribe (topic: string, reason?: Error): void {
    const { subscriptions } = this
    const holders = subscriptions.holdersOf(topic)
    subscriptions.drop(topic)
    // What arrived through the connection's own subscription is still delivered, as on any route.
    if (holders.length > 0 && !holders.includes(this.own)) subscriptions.discardQueued(topic)
    revokeJoins(holders, reason)
  }

  /** Ends the cursors of a kept topic, and revokes the joins that follow it. */
  unfollow (topic: string): void {
    this.#cursors?.endExceptJoins(topic)
    revokeJoins(this.#cursors?.holdersOf(topic) ?? [])
  }

  get isReplaying (): boolean { return this.#cursors?.isReplaying === true }
  endCursors (): void { this.#cursors?.endAll() }
}

function revokeJoins (scopes: readonly Scope[], reason?: Error): void {
  for (const scope of scopes) {
    if (scope.isJoin) scope.revoke(reason ?? new FST_WEBSOCK_UNSUBSCRIBED())
  }
}
