import type { JoinFields } from '../../../wire/join.ts'
import type { RequestRef } from '../../../wire/reply.ts'
import type { Followed } from '../../handler/topic.ts'
import type { Cursor } from '../route-context.ts'
import { tagOf } from './protocol.ts'

/** One call of `ws.track`, with what is needed to repeat it. */
export interface TrackedEntry {
  readonly topic: string
  readonly key: string
  /** The meta as JSON, so that the handler's later mutations do not change it. */
  readonly metaJson: string | undefined
  /** Increases with each call on the connection. The highest one's meta is the visible one. */
  readonly version: number
}

/** The subscriptions, presence entries and cursors of one owner: a connection, request or join. */
export class Scope {
  readonly topics = new Set<string>()
  /** By `entryIdOf`. */
  readonly entries = new Map<string, TrackedEntry>()
  /** By the name of the kept topic. */
  readonly cursors = new Map<string, Cursor>()
}

export function entryIdOf (topic: string, key: string): string {
  return JSON.stringify([topic, key])
}

/** The scope of a join, which outlives its request. It has at most one cursor. */
export class Join extends Scope {
  /** The `$topic` of the kept topic that it follows. */
  cursorTag: string | undefined
  followed: Followed = { recovered: false, position: '' }
  /** Set if the join must fail whatever its callback returns: it was revoked, or has no history. */
  failure: Error | undefined

  constructor (readonly ref: RequestRef) {
    super()
  }

  /** Returns the fields of its reply. */
  describe (): JoinFields {
    const topics = Array.from(this.topics, tagOf)
    if (this.cursorTag !== undefined) topics.push(this.cursorTag)
    return { topics, recovered: this.followed.recovered, position: this.followed.position }
  }
}
