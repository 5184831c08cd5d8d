import type { JoinFields } from '../../../wire/join.ts'
import type { RequestRef } from '../../../wire/reply.ts'
import type { Followed } from '../../handler/topic.ts'
import { sendOrClose, type ExchangeOwner } from './exchange.ts'
import { toReplyError } from './problem.ts'
import { topicTagOf, type ReplyEncoder } from './protocol.ts'
import type { Cancellable } from './refs.ts'
import { Scope } from './scope.ts'
import type { Scopes } from './scopes.ts'

export interface JoinOwner extends ExchangeOwner {
  readonly scopes: Scopes
}

const NOT_FOLLOWED: Followed = { recovered: false, position: '' }

/** The scope of one of the route's `joins`. It is all that remains of a join after its reply. */
export class Join extends Scope implements Cancellable {
  readonly ref: RequestRef
  /** Where its cursor starts. Needed only for the reply. */
  followed = NOT_FOLLOWED
  /** Set if the join must fail whatever its callback returns: after a revocation or an outage. */
  failure: unknown
  readonly #connection: JoinOwner

  constructor (connection: JoinOwner, ref: RequestRef) {
    super()
    this.#connection = connection
    this.ref = ref
  }

  override get isJoin (): boolean { return true }

  /** Returns the fields of its reply. */
  takeReplyFields (): JoinFields {
    const { scopes } = this.#connection
    const topics = scopes.subscriptions.topicsOf(this).map(topicTagOf)
    const cursorTag = scopes.cursorTagOf(this)
    if (cursorTag !== undefined) topics.push(cursorTag)
    const { recovered, position } = this.followed
    this.followed = NOT_FOLLOWED
    return { topics, recovered, position }
  }

  cancel (): void {
    this.end()
    this.#connection.telemetry.requests.joinEnded(this.#connection.id, this, 'left')
  }

  /** Ends the join from the server's side, and notifies the client. */
  override revoke (reason: unknown): void {
    const { id, route, scopes, telemetry } = this.#connection
    if (scopes.current === this) {
      // The client has no reply yet, so this error becomes the reply.
      this.failure ??= reason
      return this.releaseAll()
    }
    if (this.hasEnded) return
    this.end()
    telemetry.requests.joinEnded(id, this, 'revoked')
    // Only a route with a reply encoder has joins.
    const frame = (route.replies as ReplyEncoder).ended(this.ref, toReplyError(reason))
    sendOrClose(this.#connection, frame)
  }

  override end (): void {
    this.#connection.scopes.refs.delete(this)
    super.end()
  }
}
