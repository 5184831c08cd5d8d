import { closeCodes, MAX_REASON_BYTES } from '../../../wire/close-codes.ts'
import { READY_TIMEOUT_MS } from '../../scheduling/broker-timeout.ts'
import { copyString } from '../../values/bytes.ts'
import { FST_WEBSOCK_UNSUBSCRIBED } from '../../errors.ts'
import type { CloseFrame } from '../../handler/result.ts'
import type { ConnectionCore } from '../core.ts'
import type { Closer } from '../ending/closer.ts'
import type { ConnectionOptions, MessageGroup, TopicSubscriber } from '../ports.ts'

export interface RevokerOwner extends ConnectionCore {
  readonly options: ConnectionOptions
  readonly closer: Closer
}

type Revocation = Error & { readonly statusCode: number, readonly code: string }

/** It gets no broadcasts. */
const GROUP: MessageGroup = { prepareWith: undefined, schemaHash: () => '' }
const BROKER_AWAY: CloseFrame = { code: closeCodes.tryAgainLater, reason: 'broker away' }
const CHECK_AGAIN: CloseFrame = { code: closeCodes.serviceRestart, reason: 'check again' }
export const MESSAGES_MISSED: CloseFrame =
  { code: closeCodes.serviceRestart, reason: 'messages missed' }
const DEFAULT_CODE = new FST_WEBSOCK_UNSUBSCRIBED().code

/** As with a join, a revocation with such a status only has the client checked again. */
export function isTemporary (reason: Error): boolean {
  const { statusCode } = reason as Revocation
  return statusCode === 429 || statusCode >= 500
}

/**
 * Implements `ws.revokeOn`, as a subscriber of its own. It outlives the connection's other
 * subscriptions, so that a revocation also drops the backlog of a client that has left.
 */
export class Revoker implements TopicSubscriber {
  readonly group = GROUP
  readonly isRevoker = true
  readonly #connection: RevokerOwner

  constructor (connection: RevokerOwner) {
    this.#connection = connection
  }

  get id (): string { return this.#connection.id }
  get requestedAt (): number { return this.#connection.options.requestedAt }

  add (topic: string): void {
    const connection = this.#connection
    const { limits: { maxSubscriptions }, route: { topics } } = connection
    if (topics.isSubscribed(topic, this)) return
    topics.subscribe(copyString(topic), this, maxSubscriptions)
    if (topics.deafMs >= READY_TIMEOUT_MS) connection.closer.app.revoke(BROKER_AWAY)
    // The check may have preceded that revocation, or followed a new login. A new one decides.
    else if (topics.mayHaveRevoked(topic, this.requestedAt)) {
      connection.closer.app.revoke(CHECK_AGAIN)
    }
  }

  endTopic (_topic: string, reason: Error | undefined): void {
    if (reason === undefined) return
    const { statusCode, code } = reason as Revocation
    const isUsable = code !== DEFAULT_CODE && Buffer.byteLength(code) <= MAX_REASON_BYTES
    const closeCode = isTemporary(reason) ? closeCodes.serviceRestart : 4000 + statusCode
    this.#connection.closer.app.revoke({ code: closeCode, reason: isUsable ? code : 'revoked' })
  }

  reconnect (): boolean { return this.#connection.closer.shutdown.restart(MESSAGES_MISSED) }

  onCutOff (_topic: string, isOverdue: boolean): void {
    const connection = this.#connection
    if (isOverdue) queueMicrotask(() => connection.closer.app.revoke(BROKER_AWAY))
    else connection.closer.shutdown.restart(BROKER_AWAY)
  }

  postInfo (): boolean { return true }
  broadcast (): void {}
  notify (): boolean { return false }
}
