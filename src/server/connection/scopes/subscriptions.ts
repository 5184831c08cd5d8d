import type { ConnectionCore } from '../core.ts'
import type { TopicMember } from '../ports.ts'
import { Holdings, type Holding } from './holdings.ts'
import type { Scope } from './scope.ts'

/** The one count for `maxSubscriptions`, which all `Subscriptions` of a connection share. */
export interface SubscriptionCount {
  subscriptionCount: number
}

/**
 * The topics of one subscriber, and the scopes that hold each. Pub/sub encodes a broadcast once per
 * schema, so a connection has one subscriber for its route, and one for each procedure it joins.
 */
export class Subscriptions extends Holdings<undefined> {
  readonly #connection: ConnectionCore
  readonly #subscriber: TopicMember
  readonly #total: SubscriptionCount

  constructor (connection: ConnectionCore, subscriber: TopicMember, total: SubscriptionCount) {
    super()
    this.#connection = connection
    this.#subscriber = subscriber
    this.#total = total
  }

  /** Subscribes for a scope. Returns false if that would exceed `maxSubscriptions`. */
  hold (scope: Scope, topic: string): boolean {
    if (scope.hasEnded || this.find(scope, topic) !== undefined) return true
    if (!this.has(topic)) {
      const { limits, route } = this.#connection
      if (this.#total.subscriptionCount >= limits.maxSubscriptions) return false
      route.topics.subscribe(topic, this.#subscriber, Infinity)
      this.#total.subscriptionCount++
    }
    this.add(scope, topic, undefined)
    return true
  }

  protected override onReleased ({ key: topic }: Holding<undefined>): void {
    if (this.has(topic)) return
    this.#total.subscriptionCount--
    this.#connection.route.topics.unsubscribe(topic, this.#subscriber)
  }
}
