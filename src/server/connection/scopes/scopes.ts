import { FST_WEBSOCK_UNSUBSCRIBED } from '../../errors.ts'
import type { TopicMember } from '../ports.ts'
import { Cursors } from './cursors.ts'
import { PresenceEntries, type PresenceEntriesOwner } from './presence-entries.ts'
import { Scope } from './scope.ts'
import { Subscriptions, type SubscriptionCount } from './subscriptions.ts'

export type ScopesOwner = PresenceEntriesOwner

/**
 * The scopes of one connection, and the tables of what they hold. Each table is created on first
 * use. The README of this folder has the rules and an example.
 */
export class Scopes implements SubscriptionCount {
  /** Owns what is added to `ws`. */
  readonly own = new Scope()
  subscriptionCount = 0
  readonly #connection: ScopesOwner
  readonly #subscriber: TopicMember
  #subscriptions: Subscriptions | undefined
  #cursors: Cursors | undefined
  #entries: PresenceEntries | undefined

  /** `subscriber` receives the broadcasts of the topics that `ws` holds. */
  constructor (connection: ScopesOwner, subscriber: TopicMember) {
    this.#connection = connection
    this.#subscriber = subscriber
  }

  get cursors (): Cursors { return (this.#cursors ??= new Cursors(this.#connection)) }
  get entries (): PresenceEntries {
    return (this.#entries ??= new PresenceEntries(this.#connection))
  }

  get subscriptions (): Subscriptions {
    this.#subscriptions ??= new Subscriptions(this.#connection, this.#subscriber, this)
    return this.#subscriptions
  }

  /** Returns the `$topic` of the kept topic that a join follows, if any. */
  cursorTagOf (join: Scope): string | undefined { return this.#cursors?.tagOf(join) }

  /** Ends the cursors of a kept topic, and revokes the joins that follow it. */
  unfollow (topic: string): void {
    this.#cursors?.find(this.own, topic)?.release()
    for (const join of this.#cursors?.holdersOf(topic) ?? []) {
      join.revoke(new FST_WEBSOCK_UNSUBSCRIBED())
    }
  }

  /** Whether `ws` follows a kept topic. */
  get isFollowing (): boolean { return (this.#cursors?.heldBy(this.own).length ?? 0) > 0 }
  get isReplaying (): boolean { return this.#cursors?.isReplaying === true }
  endCursors (): void { this.#cursors?.endAll() }
}
