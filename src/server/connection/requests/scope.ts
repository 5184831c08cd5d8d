import type { RequestRef } from '../../../wire/reply.ts'
import type { Followed } from '../../handler/topic.ts'

/** An owner of subscriptions, cursors and presence entries. Scopes are compared by identity. */
export type Scope = { readonly type: 'connection' } | { readonly type: 'request' } | Join

/** The scope of a join, which outlives its request. It has at most one cursor. */
export class Join {
  readonly type = 'join'
  /** The `$topic` of the kept topic that it follows. */
  cursorTag: string | undefined
  followed: Followed = { recovered: false, position: '' }
  /** Set if the join must fail whatever its callback returns: after a revocation or an outage. */
  failure: Error | undefined

  constructor (readonly ref: RequestRef) {}
}
