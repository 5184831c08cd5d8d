import { copyString } from '../../values/bytes.ts'
import {
  FST_WEBSOCK_KEPT_TOPIC, FST_WEBSOCK_LIMIT_REACHED, FST_WEBSOCK_TOO_MANY_JOINS
} from '../../errors.ts'
import type { KeptTopic } from '../../handler/topic.ts'
import type { ConnectionCore } from '../core.ts'
import type { Cursor, TopicMember } from '../ports.ts'
import { Holdings, type Holding } from './holdings.ts'
import { topicTagOf } from './topic-tag.ts'
import type { Scope } from './scope.ts'

/**
 * How many joins of one connection can follow the same kept topic. Each gets its own frames, so
 * this limits how far one client can multiply a broadcast.
 */
const MAX_COPIES = 16

interface Following {
  readonly cursor: Cursor
  /** The `$topic` of its messages, if it belongs to a join. */
  readonly tag: string | undefined
}

/**
 * A connection's cursors, by the name of their kept topic. Each join has its own cursor, and `ws`
 * has at most one per topic.
 */
export class Cursors extends Holdings<Following> {
  readonly #connection: ConnectionCore

  constructor (connection: ConnectionCore) {
    super()
    this.#connection = connection
  }

  get isReplaying (): boolean {
    return this.#all.some(({ value }) => value.cursor.isReplaying())
  }

  /** Opens a cursor for a scope that has not ended. The group of `follower` encodes for it. */
  open (scope: Scope, topic: KeptTopic, follower: TopicMember): Cursor {
    const { name } = topic
    const { limits: { maxSubscriptions }, route } = this.#connection
    const tag = scope.isJoin ? this.#chooseTag(scope, name) : undefined
    if (!scope.isJoin && !this.has(name) && this.size >= maxSubscriptions) {
      throw new FST_WEBSOCK_LIMIT_REACHED(maxSubscriptions, 'followed topics', 'maxSubscriptions')
    }
    const cursor = route.topics.follow(topic, follower, tag)
    this.find(scope, name)?.release()
    this.add(scope, copyString(name), { cursor, tag })
    return cursor
  }

  /** Returns the `$topic` of a join's cursor, if it has one. */
  tagOf (join: Scope): string | undefined { return this.heldBy(join)[0]?.value.tag }

  endAll (): void {
    for (const holding of this.#all) holding.release()
  }

  protected override onReleased ({ value }: Holding<Following>): void { value.cursor.end() }

  get #all (): Array<Holding<Following>> {
    return this.keys.flatMap((topic) => [...this.of(topic)])
  }

  /**
   * Returns the topic's tag with the lowest free copy number. Most joins get copy 0, so all
   * connections can share the frames.
   */
  #chooseTag (join: Scope, topic: string): string {
    if (this.tagOf(join) !== undefined) {
      throw new FST_WEBSOCK_KEPT_TOPIC(topic, 'cannot be followed by a join that already ' +
        'follows a kept topic, because a join has one position: declare a second join for it')
    }
    const used = new Set(Array.from(this.of(topic), ({ value }) => value.tag))
    const tag = topicTagOf(topic)
    for (let copy = 0; copy < MAX_COPIES; copy++) {
      if (!used.has(`${tag}.${copy}`)) return `${tag}.${copy}`
    }
    throw new FST_WEBSOCK_TOO_MANY_JOINS(MAX_COPIES, 'joins of the same kept topic')
  }
}
