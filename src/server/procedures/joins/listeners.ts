import { copyString } from '../../values/bytes.ts'
import type { Topics } from '../../connection/ports.ts'
import { Holdings, type Holding } from '../../connection/scopes/holdings.ts'
import type { Scope } from '../../connection/scopes/scope.ts'
import { FST_WEBSOCK_TOO_MANY_JOINS } from '../../errors.ts'
import type { TopicListener } from '../../handler/events.ts'

/** Each listener multiplies the work for one change of presence. */
const MAX_LISTENERS_PER_TOPIC = 16

/** The listeners that a connection's joins have passed to `call.subscribe`, by topic. */
export class Listeners extends Holdings<TopicListener<never>> {
  readonly #topics: Topics

  constructor (topics: Topics) {
    super()
    this.#topics = topics
  }

  /** Adds a listener for a scope that has not ended. Throws FST_WEBSOCK_TOO_MANY_JOINS. */
  listen (scope: Scope, topic: string, listener: TopicListener<never>): void {
    if (this.holdersOf(topic).length >= MAX_LISTENERS_PER_TOPIC) {
      throw new FST_WEBSOCK_TOO_MANY_JOINS(MAX_LISTENERS_PER_TOPIC, 'listeners of one topic')
    }
    // Pub/sub identifies a listener by its object, which calls may share.
    const own = Object.create(null) as Record<string, unknown>
    for (const name of ['handleInfo', 'handlePresence'] as const) {
      const callback = listener[name]?.bind(listener)
      if (callback !== undefined) own[name] = callback
    }
    const ownTopic = copyString(topic)
    this.#topics.listen(ownTopic, own)
    this.add(scope, ownTopic, own)
  }

  protected override onReleased ({ key: topic, value }: Holding<TopicListener<never>>): void {
    this.#topics.unlisten(topic, value)
  }
}
