import type { RequestRef } from '../../../wire/reply.ts'
import { FST_WEBSOCK_TOO_MANY_JOINS } from '../../errors.ts'
import { topicTagOf } from './protocol.ts'
import type { Join, Scope } from './scope.ts'

/**
 * How many joins of one connection can follow the same kept topic. Each gets its own frames, so
 * this limits how far one client can multiply a broadcast.
 */
const MAX_COPIES = 16

/** The joins of one connection, including the one whose callback is running. */
export class Joins {
  /** By ref. A join without a ref is its own key: nothing can replace or leave it. */
  readonly #joins = new Map<string | Join, Join>()

  find (ref: RequestRef): Join | undefined {
    return ref === null ? undefined : this.#joins.get(String(ref))
  }

  /** Throws FST_WEBSOCK_TOO_MANY_JOINS if there already are `max` joins. */
  add (join: Join, max: number): void {
    if (this.#joins.size >= max) {
      throw new FST_WEBSOCK_TOO_MANY_JOINS(max, 'joins (`maxSubscriptions`)')
    }
    this.#joins.set(keyOf(join), join)
  }

  delete (join: Join): void {
    this.#joins.delete(keyOf(join))
  }
}

/**
 * Returns an unused `$topic` for a join that follows a kept topic: the topic's tag and the lowest
 * free copy number. Most joins get copy 0, so all connections can share the frames.
 *
 * @param followers The connection's scopes that already follow the topic.
 */
export function findFreeTag (topic: string, followers: Iterable<Scope>): string {
  const used = new Set(Array.from(followers, (scope) => scope.type === 'join' && scope.cursorTag))
  const tag = topicTagOf(topic)
  for (let copy = 0; copy < MAX_COPIES; copy++) {
    if (!used.has(`${tag}.${copy}`)) return `${tag}.${copy}`
  }
  throw new FST_WEBSOCK_TOO_MANY_JOINS(MAX_COPIES, 'joins of the same kept topic')
}

function keyOf (join: Join): string | Join {
  return join.ref === null ? join : String(join.ref)
}
